// Who has deleted or moved a path, a directory above it, or a name in it.

import { get } from './api.js';
import { card, name, note, table } from './dom.js';
import { moment } from './format.js';
import { Loaded } from './state.js';

const deed = ({ type, path, to }) => type === 'delete' ? ['deleted ', name(path)] : ['moved ', name(path), to && [' to ', name(to)]];

// historyOf returns a view that loads when it is first drawn, and shows nothing without a record.
export function historyOf(path) {
  const history = new Loaded(() => get('history', { path }));
  return () => {
    if (!history.busy && !history.value && !history.error) history.load();
    const { records = [], more } = history.value ?? {};
    if (history.error) return note(`Who has deleted or moved something here is not known: ${history.error.message}`);
    return records.length > 0 && card('Who deleted or moved it', null,
      table([['Change', deed, 'lead'], ['By', r => name(r.key || 'an admin or a rule')], ['Time', r => moment(r.time)]], records, r => `${r.time} ${r.path}`),
      more && note('These are the newest. "dfs history" lists more.'));
  };
}
