import '@mantine/core/styles.css';
import 'uplot/dist/uPlot.min.css';
import './shell/theme.css';
import './shell/shell.css';
import './components/components.css';
import { createRoot } from 'react-dom/client';
import { App } from './shell/App';

createRoot(document.getElementById('root')!).render(<App />);
