// Numbers and times as people read them. Sizes have the units of the command line.

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

export function size(bytes) {
  let unit = 0;
  for (; Math.abs(bytes) >= 1024 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${bytes.toFixed(unit && Math.abs(bytes) < 100 ? 1 : 0)}\u00a0${units[unit]}`;
}

// parseSize reads sizes as the command line does: G and GiB are powers of 1024, GB of 1000. Nothing is 0.
export function parseSize(text) {
  const [, number, prefix, suffix] = /^\s*(\d+(?:\.\d+)?)?\s*(?:([kmgtp])(i?b?)|b)?\s*$/i.exec(text) ?? [];
  if (text.trim() && !number) throw new Error(`"${text}" is not a size: write it like 10 GiB`);
  return Math.round((number ?? 0) * (suffix?.toLowerCase() === 'b' ? 1000 : 1024) ** (prefix ? 1 + 'kmgtp'.indexOf(prefix.toLowerCase()) : 0));
}

// exactSize writes what parseSize reads as the same number.
export function exactSize(bytes) {
  const unit = units.findLastIndex((_, i) => bytes % 1024 ** i === 0);
  return bytes ? `${bytes / 1024 ** unit} ${units[unit]}` : '';
}

const numbers = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
export const count = n => numbers.format(n);
export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

export function duration(seconds) {
  const steps = [[365 * 86400, 'year'], [86400, 'day'], [3600, 'hour'], [60, 'minute']];
  const [length, unit] = steps.find(([length]) => seconds >= 2 * length || seconds === length && length <= 3600) ?? [];
  return unit ? plural(Math.round(seconds / length), unit) : `${Math.max(0, Math.round(seconds))}\u00a0s`;
}

// inWords writes a duration of Go or of a setting, like 24h0m0s or 7d, without rounding. Other text stays as it is.
export function inWords(text) {
  const parts = /^(?:(\d+)d)?(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s)?$/.exec(text);
  const steps = [[86400, 'day'], [3600, 'hour'], [60, 'minute'], [1, 'second']];
  const seconds = steps.reduce((sum, [length], i) => sum + length * (parts?.[i + 1] ?? 0), 0);
  const [length, unit] = steps.slice(seconds === 86400 ? 1 : 0).find(([length]) => seconds % length === 0);
  return seconds ? plural(seconds / length, unit) : text;
}

// known tells a time from Go's zero time.
export const known = time => Boolean(time) && !time.startsWith('0001-');

// ago takes now from the cluster, because the clock of the viewer may be wrong.
export const ago = (time, now) => known(time) ? `${duration((Date.parse(now) - Date.parse(time)) / 1000)} ago` : 'never';

const two = n => String(n).padStart(2, '0');

export function day(time) {
  const t = new Date(time);
  return `${t.getFullYear()}-${two(t.getMonth() + 1)}-${two(t.getDate())}`;
}

export const clock = time => new Date(time).toTimeString().slice(0, 8);
export const instant = time => `${day(time)} ${clock(time)}`;
export const moment = time => known(time) ? `${day(time)} ${clock(time).slice(0, 5)}` : '';
