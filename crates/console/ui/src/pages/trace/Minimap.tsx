import { useEffect, useRef } from 'react';
import { FAILURE_COLOR, serviceColor } from '~/format/colors';
import type { Span, Trace } from './model';

const WIDTH = 1000;
const HEIGHT = 72;
const MAX_BARS = 2000;

/** The whole trace at a glance. A click shows the span at that height. */
export function Minimap({ trace, onPick }: { trace: Trace; onPick: (span: Span) => void }) {
  const canvas = useRef<HTMLCanvasElement>(null);

  useEffect(() => {
    const context = canvas.current?.getContext('2d');
    if (!context) return;
    const { spans, duration } = trace;
    const stride = Math.ceil(spans.length / MAX_BARS);
    const rowHeight = HEIGHT / spans.length;
    const scale = WIDTH / (duration || 1);

    context.clearRect(0, 0, WIDTH, HEIGHT);
    spans.forEach((span, at) => {
      if (at % stride !== 0 && !span.failed) return;
      context.fillStyle = span.failed ? FAILURE_COLOR : serviceColor(span.service);
      context.fillRect(
        span.start * scale,
        at * rowHeight,
        Math.max(2, (span.end - span.start) * scale),
        Math.max(1, Math.min(6, rowHeight - 1)),
      );
    });
  }, [trace]);

  return (
    <canvas
      ref={canvas}
      className="minimap"
      width={WIDTH}
      height={HEIGHT}
      aria-hidden
      onClick={({ nativeEvent, currentTarget }) => {
        const span =
          trace.spans[
            Math.floor((nativeEvent.offsetY / currentTarget.clientHeight) * trace.spans.length)
          ];
        if (span) onPick(span);
      }}
    />
  );
}
