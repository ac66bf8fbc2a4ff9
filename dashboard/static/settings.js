// The view of the cluster's settings, as `dfs admin config` has them.

import { get, post } from './api.js';
import { natural } from './cluster.js';
import { h, ask, badge, button, card, name, note, sentence, sub, table, trouble } from './dom.js';
import { clock, inWords } from './format.js';
import { Loaded, has, say } from './state.js';

const sources = { default: ['plain', 'default'], cluster: ['accent', 'cluster'], file: ['busy', 'config file'] };

const capitalized = text => text[0].toUpperCase() + text.slice(1);
const explained = ({ meaning, loss }) => `${capitalized(meaning)}.${loss && ` Warning: ${loss}.`}`;
const localValues = setting => (setting.local ?? []).filter(local => !local.overridden);

// shown writes the value of a duration in words, so that 1m is not taken for a month.
const shown = (setting, value) => inWords(setting.default) === setting.default ? value : inWords(value);

// byValue has one line for each value, with the nodes that have it.
const byValue = (setting, locals) => [...new Set(locals.map(local => local.value))].map(value =>
  sub(name(shown(setting, value)), ` on ${locals.filter(local => local.value === value).map(local => local.node).sort(natural).join(', ')}`));

const source = setting => [
  badge(...sources[setting.source] ?? ['plain', setting.source]),
  setting.differs && [
    trouble(setting.per_server ? 'differs: each server uses its own' : 'differs: the value that deletes least applies'),
    setting.cluster && sub(name(shown(setting, setting.cluster)), ' in the cluster'),
  ],
  byValue(setting, localValues(setting)),
];

export function settings() {
  const config = new Loaded(() => get('settings'));

  // What applies may not be what was asked for.
  const changed = key => reply => {
    if (!reply) return;
    const now = reply.settings.find(s => s.key === key);
    say(`${key} is ${shown(now, now.value)}${now.differs ? '; its values still differ between servers' : ''}.`, now.differs ? 'busy' : 'good');
    config.load();
  };
  const override = { name: 'override', label: 'Values in config files', options: [['', 'Let them count'], ['true', 'Override them, each until it changes']] };
  const set = (s, value, override) => post('settings', { key: s.key, value, override });
  // A value that deletes or cuts off something is confirmed in a second dialog, as on a terminal.
  const edit = s => ask({
    title: `Change ${s.key}`, text: `${capitalized(s.help)}.`, confirm: 'Set it',
    fields: [
      { name: 'value', label: 'Value', value: s.cluster ?? s.value, required: true, hint: `The default is ${s.default}.`, options: ['true', 'false'].includes(s.default) && [['true', 'true'], ['false', 'false']] },
      ...(localValues(s).length ? [override] : []),
    ],
    act: async values => {
      const value = values.value.trim();
      const effect = await get('settings/effect', { key: s.key, value });
      return effect.loss ? { ...values, value, effect } : set(s, value, values.override);
    },
  }).then(reply => !reply.effect ? reply : ask({
    title: `Change ${s.key} from ${shown(s, s.value)} to ${shown(s, reply.value)}?`, text: explained(reply.effect), confirm: 'Change it', danger: true,
    act: () => set(s, reply.value, reply.override),
  })).then(changed(s.key));
  const unset = s => get('settings/effect', { key: s.key }).then(effect => ask({
    title: `Unset ${s.key}?`, text: `Config files count again, and without them the default of ${inWords(s.default)}. ${explained(effect)}`, confirm: 'Unset it', danger: Boolean(effect.loss),
    act: () => post('settings/unset', { key: s.key }),
  })).then(changed(s.key), error => say(error.message, 'bad'));
  const takeBack = s => set(s, s.earlier).then(changed(s.key), error => say(error.message, 'bad'));
  const actions = s => [s.earlier && button('Take back', () => takeBack(s)), s.cluster && button('Unset', () => unset(s)), button('Change', () => edit(s))];

  config.load();
  return () => card('Settings of the cluster', null, config.show(({ settings: all, unheard }) => [
    unheard?.length > 0 && h('p.trouble', `The trash does not expire until these NameNodes are upgraded and have reported their settings: ${unheard.join(', ')}.`),
    table([
      ['Setting', s => [h('strong', s.key), sub(capitalized(s.help))], 'lead'],
      ['Value', s => [h('code', name(shown(s, s.value))), trouble(s.earlier && `${shown(s, s.earlier)} still applies to what was stored before, until ${clock(s.spared_until)}`)]],
      ['Source', source],
      ...(has('admin') ? [['Actions', actions, 'actions']] : []),
    ], all, s => s.key),
    note(sentence('A change takes effect within seconds, without a restart. Other settings belong to each machine, and stand in its `config.yaml`.')),
  ]));
}
