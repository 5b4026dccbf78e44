import { defineConfig } from '@playwright/test';

// The timeouts only end a test that hangs. They allow for an unoptimised server on a busy machine.
export default defineConfig({
  // The benchmark starts its own server, and must not share the CPU with another.
  globalSetup: process.argv.includes('--project=bench') ? undefined : './tests/stack/setup.ts',
  workers: 2,
  retries: 0,
  timeout: 180_000,
  expect: { timeout: 45_000 },
  forbidOnly: true,
  reporter: 'list',
  use: {
    launchOptions: {
      executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
      args: ['--disable-gpu'],
    },
    contextOptions: { reducedMotion: 'reduce' },
    actionTimeout: 45_000,
    viewport: { width: 1440, height: 900 },
    locale: 'en-US',
    timezoneId: 'Asia/Seoul',
    screenshot: 'only-on-failure',
  },
  projects: [
    { name: 'tests', testDir: 'tests', testMatch: '*.spec.ts' },
    { name: 'pictures', testDir: 'tests', testMatch: 'pictures.ts' },
    { name: 'bench', testDir: 'tests', testMatch: 'bench.ts' },
  ],
});
