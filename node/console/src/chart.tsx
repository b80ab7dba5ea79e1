// Stacked bars over time. Whoever shows a chart shows its table too.
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";

/** Series that get a colour; the others are summed up as one more. */
const SERIES_MAX = 5;

export function Chart(props: { label: string; windows: string[]; series: [name: string, values: number[]][] }) {
  const box = useRef<HTMLDivElement>(null);
  const add = (one: number[], other: number[]) => one.map((own, at) => own + other[at]);
  const [first, rest] = [props.series.slice(0, SERIES_MAX), props.series.slice(SERIES_MAX).map(([, values]) => values)];
  const series: typeof first = rest.length ? [...first, [`${rest.length} others`, rest.reduce(add)]] : first;

  useEffect(() => {
    const element = box.current!;
    const rem = parseFloat(getComputedStyle(element).fontSize);

    // The highest sum is drawn first, and each lower one over it.
    const stacks = series.map((_, at) =>
      series
        .slice(0, at + 1)
        .map(([, values]) => values)
        .reduce(add),
    );
    const colour = (name: string) => () => getComputedStyle(element).getPropertyValue(name);
    const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
    const axis = {
      stroke: colour("--quiet"),
      ticks: { show: false },
      font: `${Math.round(0.86 * rem)}px system-ui, sans-serif`,
    };
    const bars = uPlot.paths.bars!({ size: [0.72, 64] });
    const size = () => ({ width: element.clientWidth, height: element.clientHeight });
    const options: uPlot.Options = {
      ...size(),
      legend: { show: false },
      cursor: { show: false },
      scales: {
        x: { time: false, range: [-0.6, props.windows.length - 0.4] },
        y: { range: (_, least, most) => [Math.min(0, least), most || 1] },
      },
      axes: [
        {
          ...axis,
          grid: { show: false },
          size: 2 * rem,
          space: 6 * rem,
          incrs: [1, 2, 3, 7, 14, 24, 48, 96, 168, 720],
          values: (_, all) => all.map((at) => props.windows[at] ?? ""),
        },
        {
          ...axis,
          grid: { stroke: colour("--line"), width: 1 },
          size: 3.5 * rem,
          values: (_, all) => all.map(compact.format),
        },
      ],
      series: [
        {},
        ...stacks
          .map((_, at) => ({ fill: colour(`--series-${at}`), width: 0, paths: bars, points: { show: false } }))
          .reverse(),
      ],
    };
    const plot = new uPlot(options, [props.windows.map((_, at) => at), ...stacks.reverse()], element);
    const [sizes, dark, redraw] = [
      new ResizeObserver(() => plot.setSize(size())),
      matchMedia("(prefers-color-scheme: dark)"),
      () => plot.redraw(),
    ];
    sizes.observe(element);
    dark.addEventListener("change", redraw);
    return () => (sizes.disconnect(), dark.removeEventListener("change", redraw), plot.destroy());
  }, [JSON.stringify([props.windows, series])]);

  return (
    <>
      <div class="chart" role="img" aria-label={`${props.label}; the table below lists the values`} ref={box} />
      {series.length > 1 && (
        <ul class="legend">
          {series.map(([name], at) => (
            <li style={{ "--own": `var(--series-${at})` }}>{name}</li>
          ))}
        </ul>
      )}
    </>
  );
}
