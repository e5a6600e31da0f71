// SPDX-License-Identifier: Apache-2.0
/* bars: a uPlot bar chart of a meter's buckets. Its legend shows the bucket under the pointer. */
import uPlot from 'uplot';
import { AMOUNT, axes, color } from './chart';
import { make, setText } from './dom';
import { compact, grouped } from './numbers';
import { periodText, type Step } from './periods';

const HEIGHT = 200;
const LABEL_WIDTH = 100;

export interface Bucket {
  start: number;
  value_string: string;
}

export class Bars {
  readonly element: HTMLElement;
  private readonly readout = make('p', { class: 'readout' });
  private readonly plot: uPlot;
  private readonly resizer: ResizeObserver;
  private buckets: Bucket[] = [];
  private step: Step = 'hour';

  /** The x axis counts buckets, because months differ in length. */
  constructor() {
    const area = make('div', { class: 'plot', 'aria-hidden': 'true' });
    this.element = make('div', {}, this.readout, area);
    const [x, y] = axes({ ...AMOUNT, tick: compact }, (index) => this.label(index));
    const paths = uPlot.paths.bars?.({ size: [0.8, 48] });
    this.plot = new uPlot({
      width: 300,
      height: HEIGHT,
      padding: [8, 36, 0, 0],
      series: [{}, { fill: color('--accent'), width: 0, points: { show: false }, ...(paths && { paths }) }],
      axes: [{ ...x, splits: (plot) => this.ticks(plot.width) }, y ?? {}],
      scales: {
        x: { time: false, range: () => [-0.5, Math.max(1, this.buckets.length) - 0.5] },
        y: { range: (_plot, min, max) => [Math.min(0, min * 1.1), max > 0 ? max * 1.1 : min < 0 ? 0 : 1] },
      },
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
      hooks: { setCursor: [() => this.showReadout()] },
    }, [[], []], area);
    this.resizer = new ResizeObserver(() => {
      if (area.clientWidth > 0) this.plot.setSize({ width: area.clientWidth, height: HEIGHT });
    });
    this.resizer.observe(area);
  }

  show(buckets: Bucket[], step: Step): void {
    [this.buckets, this.step] = [buckets, step];
    this.plot.setData([buckets.map((_, index) => index), buckets.map((bucket) => Number(bucket.value_string))]);
    this.showReadout();
  }

  destroy(): void {
    this.resizer.disconnect();
    this.plot.destroy();
  }

  private ticks(width: number): number[] {
    const stride = Math.ceil(this.buckets.length / Math.max(1, Math.floor(width / LABEL_WIDTH) - 1));
    return [...this.buckets.keys()].filter((index) => index % stride === 0);
  }

  /** Without the year, or the date, where the step makes it plain. */
  private label(index: number): string {
    const text = periodText(this.buckets[index]?.start ?? 0, this.step);
    return text.slice({ minute: 11, hour: 5, day: 0, month: 0 }[this.step]);
  }

  private showReadout(): void {
    const latest = this.buckets.filter(({ value_string }) => value_string !== '0').at(-1) ?? this.buckets.at(-1);
    const bucket = this.buckets[this.plot.cursor.idx ?? -1] ?? latest;
    setText(this.readout, bucket ? `${periodText(bucket.start, this.step)}: ${grouped(bucket.value_string)}` : '');
  }
}
