// SPDX-License-Identifier: Apache-2.0
/* usage: an open meter: the time range, its total and chart, and the download. The range is part of the view. */
import { Bars, type Bucket } from './bars';
import { downloadUsage } from './csv';
import { make, setText, tell } from './dom';
import type { Key } from './key';
import { fitsInPath } from './names';
import { grouped } from './numbers';
import { PRESETS, STEPS, minuteText, parseMinute, type Range } from './periods';
import { changeView, select, view } from './view';
import { Failure, ask, localRead, nodeTime } from './wire';

const REFRESH_MS = 5000;

interface Report {
  total_string: string;
  buckets: Bucket[];
  complete: boolean;
  detail?: string; // why it is not complete
}

function rangeOfView(): Range {
  const preset = (PRESETS.find(({ name }) => name === view.range) ?? PRESETS[0]).range(nodeTime());
  const step = STEPS.find((step) => step === view.step) ?? preset.step;
  if (view.range !== 'custom') return { ...preset, step };
  return { from: parseMinute(view.from), to: parseMinute(view.to), step };
}

export class Usage {
  readonly element: HTMLElement;
  private readonly preset = make('select', { change: () => this.choose() });
  private readonly from = make('input', { type: 'datetime-local', change: () => this.customize() });
  private readonly to = make('input', { type: 'datetime-local', change: () => this.customize() });
  private readonly step = make('select', { change: () => changeView({ step: this.step.value }) });
  private readonly download = make('button', { type: 'button', click: () => this.save() }, 'Download CSV');
  private readonly total = make('figcaption');
  private readonly status = make('p', { class: 'hint', role: 'status' });
  private readonly bars = new Bars();
  private report: Report | undefined;
  private query = '';
  private dueAt = 0;

  constructor(private readonly key: Key) {
    this.preset.append(...PRESETS.map(({ name, label }) => new Option(label, name)), new Option('Custom', 'custom'));
    this.step.append(...STEPS.map((step) => new Option(step)));
    const { preset, from, to, step } = this;
    const fields = Object.entries({ Range: preset, 'From (UTC)': from, 'To (UTC)': to, Step: step });
    const labels = fields.map(([label, field]) => make('label', {}, label, field));
    fields.forEach(([label, field]) => field.setAttribute('aria-label', label));
    const tools = make('div', { class: 'bar tools' }, ...labels, this.download);
    this.element = make('figure', { class: 'usage' }, tools, this.total, this.status, this.bars.element);
  }

  /** Call about once a second, and when the view has changed. */
  update(): void {
    const range = rangeOfView();
    const query = `from=${range.from}&to=${range.to}&step=${range.step}`;
    select(this.preset, view.range);
    if (query === this.query && performance.now() < this.dueAt) return;
    if (query !== this.query) this.showRange(range);
    [this.query, this.dueAt] = [query, Infinity];
    if (!fitsInPath(this.key.entry)) this.show(undefined, 'Browsers cannot send this name in a URL. Use quipu usage.');
    else if (range.from < range.to) void this.load(query, range);
    else this.show(undefined, 'Enter a start, and an end that is after it.');
  }

  destroy(): void {
    this.query = '';
    this.bars.destroy();
  }

  private choose(): void {
    if (this.preset.value === 'custom') this.customize();
    else changeView({ range: this.preset.value, from: '', to: '', step: '' });
  }

  private customize(): void {
    const range = { range: 'custom', from: this.from.value, to: this.to.value, step: this.step.value };
    changeView(range, view.range === 'custom' ? 'replace' : 'push');
  }

  /** Setting an input's value would interrupt the user's typing. The last report is not for download any more. */
  private showRange({ from, to, step }: Range): void {
    for (const [input, time] of [[this.from, from], [this.to, to]] as const) {
      const text = Number.isNaN(time) ? '' : minuteText(time);
      if (input.value !== text) input.value = text;
    }
    select(this.step, step);
    this.download.disabled = true;
  }

  private show(report: Report | undefined, status: string): void {
    this.report = report;
    this.download.disabled = !report;
    this.bars.element.hidden = !report;
    tell(this.total, report ? `Total ${grouped(report.total_string)}` : '');
    setText(this.status, status);
  }

  private async load(query: string, range: Range): Promise<void> {
    try {
      const report = await ask<Report>(localRead(`v1/meters/${this.key.id}?${query}`));
      if (query !== this.query) return;
      this.show(report, report.complete ? 'Complete.' : `Not complete: ${report.detail}.`);
      this.bars.show(report.buckets, range.step);
    } catch (failure) {
      if (!(failure instanceof Failure)) throw failure;
      if (query !== this.query) return;
      this.show(undefined, `Cannot show this range: ${failure.message}.`);
    }
    this.dueAt = performance.now() + REFRESH_MS;
  }

  private save(): void {
    if (this.report) downloadUsage(this.key.label, this.report.buckets);
  }
}
