import { fileURLToPath } from 'node:url';
import react from '@vitejs/plugin-react';
import { defineConfig } from 'vitest/config';

export default defineConfig(({ command }) => ({
  // The built files work under any path prefix. `npm run dev` needs the API at `../`.
  base: command === 'build' ? './' : '/ui/',
  plugins: [react()],
  resolve: { alias: { '~': fileURLToPath(new URL('src', import.meta.url)) } },
  build: {
    outDir: '../dist',
    emptyOutDir: true,
    license: { fileName: 'licenses.txt' },
    modulePreload: { polyfill: false },
    chunkSizeWarningLimit: 800,
  },
  server: {
    fs: { allow: ['.', '../../../deploy/grafana'] },
    proxy: {
      '^/(?!ui/)': { target: process.env.BONGHWA_URL ?? 'http://127.0.0.1:7800', ws: true },
    },
  },
  test: { include: ['src/**/*.test.ts'], isolate: false, maxWorkers: 1 },
}));
