import { ActionIcon, Button, createTheme, MantineProvider } from '@mantine/core';
import { QueryClientProvider } from '@tanstack/react-query';
import { queryClient } from '~/api/answer';
import { language, loadLanguage } from '~/state/language';
import { followLocation } from '~/state/route';
import { useStore } from '~/state/store';
import { Shell } from './Shell';

const theme = createTheme({
  primaryColor: 'fire',
  primaryShade: 7,
  colors: {
    fire: [
      '#fff3e8',
      '#ffe3cc',
      '#fdc79c',
      '#fba869',
      '#f98d3d',
      '#f0791f',
      '#d95f0e',
      '#bf4a0a',
      '#a33d08',
      '#833107',
    ],
    dark: [
      '#ebe9e6',
      '#c4c1bc',
      '#a8a5a0',
      '#77757a',
      '#3f3f45',
      '#323237',
      '#242428',
      '#1b1b1e',
      '#161618',
      '#131315',
    ],
  },
  fontFamily:
    "Inter, system-ui, -apple-system, 'Segoe UI', 'Apple SD Gothic Neo', 'Malgun Gothic', 'Noto Sans CJK KR', sans-serif",
  fontSizes: { xs: '12.5px', sm: '13px', md: '13.5px' },
  defaultRadius: 6,
  respectReducedMotion: true,
  components: {
    Button: Button.extend({ defaultProps: { size: 'xs', variant: 'default', fw: 500 } }),
    ActionIcon: ActionIcon.extend({
      defaultProps: { variant: 'subtle', color: 'gray', c: 'dimmed' },
    }),
  },
});

loadLanguage();
followLocation();

export function App() {
  // A new language renders all components again, and they keep their state.
  useStore(language);
  return (
    <MantineProvider theme={theme} defaultColorScheme="auto">
      <QueryClientProvider client={queryClient}>
        <Shell />
      </QueryClientProvider>
    </MantineProvider>
  );
}
