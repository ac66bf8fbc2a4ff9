// Small charts of the last hour, and of the last week.

import { h, note } from './dom.js';
import { clock, count, duration, moment, size } from './format.js';
import { redraw, state } from './state.js';

const width = 600, height = 100; // of the drawing, which is stretched to fit
let pointed = null; // {title, time} under the pointer

const latency = seconds => seconds >= 1 ? `${count(seconds)}\u00a0s` : `${count(seconds * 1000)}\u00a0ms`;

export function trafficCharts() {
  const hour = { samples: state.history.traffic, interval: 10e3, span: 3600e3, time: clock };
  return [
    chart('Throughput', hour, v => `${size(v)}/s`, [['Read', 'read_bytes_per_second'], ['Written', 'written_bytes_per_second']]),
    chart('Requests', hour, v => `${count(v)}/s`, [['To the leader', 'calls_per_second']]),
    chart('Latency', hour, latency, [['Median', 'p50_seconds'], ['99th percentile', 'p99_seconds']]),
  ];
}

export const charts = () => () => [
  h('div.charts.large', trafficCharts(),
    chart('Space used', { samples: state.history.usage, interval: 3600e3, span: 7 * 86400e3, time: moment }, size, [['All replicas', 'raw_used']])),
  note('Traffic covers the last hour, and writes count once for each replica. Space covers the last week.'),
];

// chart draws lines of [label, field] over the time that there are samples of, up to span.
function chart(title, { samples, interval, span, time }, format, lines) {
  const at = sample => Date.parse(sample.time);
  const end = samples.length ? at(samples.at(-1)) : 0;
  samples = samples.filter(sample => at(sample) >= end - span);
  if (samples.length < 2) return h('section.card.chart', h('h2', title), h('p.empty', `A sample is taken every ${duration(interval / 1000)}, and the chart needs two.`));
  const start = at(samples[0]);
  const peak = Math.max(...samples.flatMap(sample => lines.map(([, field]) => sample[field])));
  const x = t => (width * (t - start) / (end - start)).toFixed(1);
  const y = value => (height - (peak ? height * value / peak : 0)).toFixed(1);
  const hovered = pointed?.title === title;
  const shown = hovered ? samples.reduce((a, b) => Math.abs(at(b) - pointed.time) < Math.abs(at(a) - pointed.time) ? b : a) : samples.at(-1);
  const point = event => {
    const box = event.currentTarget.getBoundingClientRect();
    pointed = event.type === 'pointermove' ? { title, time: start + (end - start) * (event.clientX - box.left) / box.width } : null;
    redraw();
  };

  // No line crosses a time in which nobody has measured.
  const runs = [];
  samples.forEach((sample, i) => i && at(sample) - at(samples[i - 1]) < 3 * interval ? runs.at(-1).push(sample) : runs.push([sample]));
  const trace = (run, field) => run.map(sample => `${x(at(sample))},${y(sample[field])}`).join('L');

  return h('section.card.chart',
    h('div.card-head', h('h2', title), h('ul.legend', lines.map(([label, field], i) => h('li', { 'data-line': i }, `${label} `, h('strong', format(shown[field])))))),
    h('p.axis', h('span', format(peak)), hovered && h('span', time(shown.time))),
    h('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${title} from ${time(samples[0].time)} to ${time(samples.at(-1).time)}, at most ${format(peak)}`, onpointermove: point, onpointerleave: point },
      [0, height / 2, height].map(level => h('line.rule', { x1: 0, x2: width, y1: level, y2: level })),
      lines.map(([, field], i) => [
        h('path.area', { 'data-line': i, d: runs.map(run => `M${x(at(run[0]))},${height}L${trace(run, field)}V${height}z`).join('') }),
        h('path.trace', { 'data-line': i, d: runs.map(run => `M${trace(run, field)}h0`).join('') }),
      ]),
      hovered && h('line.cursor', { x1: x(at(shown)), x2: x(at(shown)), y1: 0, y2: height })),
    h('p.axis', h('span', time(samples[0].time)), h('span', time(samples.at(-1).time))));
}
