// Line charts over time, drawn by uPlot in the colours of the theme.
import { useEffect, useRef } from "preact/hooks";
import type uPlot from "uplot";
import { clock } from "./format";
import { themeChanges } from "./theme";

export interface Line {
  name: string;
  /** null is a gap. */
  values: (number | null)[];
  format: (n: number) => string;
  fill?: boolean;
  /** Uses the right axis. */
  rate?: boolean;
}

interface Props {
  label: string;
  x: number[];
  lines: Line[];
  /** x has seconds since 1970, and the legend shows the values under the pointer, or else the newest ones. */
  dates?: boolean;
  /** The values are no bytes. */
  decimal?: boolean;
}

const HEIGHT = 220;
const STEPS = Array.from({ length: 50 }, (_, i) => 2 ** i); // bytes, as round numbers in binary units
const COLOURS = ["--accent", "--warn", "--muted", "--bad"]; // further lines are dashed

const DAY_S = 86_400;

function dateTicks(_: uPlot, ticks: number[], __: number, ___: number, distance: number): string[] {
  const form: Intl.DateTimeFormatOptions =
    distance < DAY_S ? { hour: "2-digit", minute: "2-digit" } : { day: "numeric", month: "short" };
  const midnight = (time: Date) => time.getHours() + time.getMinutes() === 0;
  return ticks
    .map((tick) => new Date(tick * 1000))
    .map((time) => time.toLocaleString("en-GB", midnight(time) ? { day: "numeric", month: "short" } : form));
}

/** Values between two gaps, which no line shows. */
function lonely(plot: uPlot, line: number): number[] {
  const values = [...plot.data[line]!];
  return values.flatMap((value, i) => (value !== null && values[i - 1] == null && values[i + 1] == null ? [i] : []));
}

/** Formats the value of a line for the legend. */
const legendValue =
  (format: Line["format"]) => (plot: uPlot, _: number | null, line: number, pointed: number | null) => {
    const values = (i: number) => [...(plot.data?.[i] ?? [])];
    const value = values(line)[pointed ?? values(1).findLastIndex((one) => one != null)];
    return value == null ? "–" : format(value);
  };

function options({ lines, dates = false, decimal }: Props, place: HTMLElement): uPlot.Options {
  const colour = (name: string) => {
    place.style.color = `var(${name})`;
    return getComputedStyle(place).color; // resolved, because a canvas does not know CSS variables
  };
  const grid = { stroke: colour("--line"), width: 1 };
  const axis = {
    stroke: colour("--muted"),
    grid,
    ticks: { show: false },
    font: "11px Inter",
  };
  const scaled = (scale: string) => (lines.find((line) => (line.rate ? "rate" : "size") === scale) ?? lines[0]!).format;
  return {
    width: place.clientWidth,
    height: HEIGHT,
    cursor: { drag: { x: false, y: false } },
    legend: { live: dates },
    scales: {
      x: { time: dates },
      size: { range: (_, __, max) => [0, max * 1.05 || 1] },
      rate: { range: (_, __, max) => [0, max * 1.05 || 1] },
    },
    axes: [
      dates
        ? { ...axis, size: 30, space: 60, values: dateTicks }
        : { ...axis, values: (_, ticks) => ticks.map((tick) => `${tick} s`) },
      {
        ...axis,
        scale: "size",
        ...(decimal ? {} : { incrs: STEPS }),
        size: dates ? 76 : 64,
        values: (_, ticks) => ticks.map(scaled("size")),
      },
      {
        ...axis,
        scale: "rate",
        show: lines.some((line) => line.rate),
        incrs: STEPS,
        side: 1,
        size: 72,
        grid: { show: false },
        values: (_, ticks) => ticks.map(scaled("rate")),
      },
    ],
    series: [
      dates ? { label: "Time", value: legendValue((at) => clock(at * 1000)) } : {},
      ...lines.map((line, i) => ({
        label: line.name,
        scale: line.rate ? "rate" : "size",
        stroke: colour(COLOURS[i % COLOURS.length]!),
        dash: i < COLOURS.length ? [] : [6, 4],
        width: line.fill ? 2 : 1.5,
        points: { show: false, filter: lonely, fill: colour(COLOURS[i % COLOURS.length]!) },
        value: legendValue(line.format),
        ...(line.fill ? { fill: colour("--accent-soft") } : {}),
      })),
    ],
  };
}

export function Plot(props: Props) {
  const { label, x, lines } = props;
  const place = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const data = [x, ...lines.map((line) => line.values)] as uPlot.AlignedData;
  const newest = useRef(data);
  newest.current = data;

  useEffect(() => {
    let gone = false;
    const observer = new ResizeObserver(([entry]) =>
      plot.current?.setSize({
        width: entry!.contentRect.width,
        height: HEIGHT,
      }),
    );
    import("uplot").then(({ default: UPlot }) => {
      if (gone || !place.current) return;
      plot.current = new UPlot(options(props, place.current), newest.current, place.current);
      observer.observe(place.current);
    });
    return () => {
      gone = true;
      observer.disconnect();
      plot.current?.destroy();
      plot.current = undefined;
    };
  }, [themeChanges.value]);
  useEffect(() => plot.current?.setData(data), [x.length, lines[0]?.values]);

  return <div ref={place} class="plot" role="img" aria-label={label} data-points={x.length} />;
}
