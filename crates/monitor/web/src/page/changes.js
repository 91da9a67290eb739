// What has changed lately.

import { addressOf } from './address.js';
import { lastEvents } from './events.js';
import { stateAfter, stateMark } from './states.js';
import { element, hostName, since, update } from './text.js';
import { withLocalTimes } from './time-zone.js';

const [table, older] = ['#changes tbody', '#older'].map((selector) => document.querySelector(selector));

const ask = lastEvents(20);

/** Asks for the last changes of all hosts or of a group. */
export function askChanges({ group }) {
    return ask({ group, maintenance: true });
}

/** Lists changes. */
export function showChanges(events, { group }) {
    older.href = addressOf({ page: 'events', group });
    update(
        table,
        events.map((event) => [String(event.id), () => row(event)]),
    );
}

function row({ time, group, target, service, from, to, explanation, facts, behind, ambiguous }) {
    if (!group) {
        const hosts = element('a', { href: addressOf({ page: 'maintenance' }) }, target);
        // The explanation ends with the reason and the author, after the first colon that is not in a time.
        const note = element('div', { className: 'note' }, explanation.replace(/^.*?(: |$)/, ''));
        const cells = [element('div', {}, hosts, note), facts.kind === 'maintenance_ends' ? 'maintenance has ended' : 'maintenance begins', since({ since: time })];
        return element('tr', { title: withLocalTimes(explanation) }, ...cells.map((cell) => element('td', {}, cell)));
    }
    const host = hostName({ group, target, ambiguous });
    const name = element('a', { href: addressOf({ group, target }) }, service ? `${service} on ${host}` : host);
    const cells = [name, from === to ? 'traced' : to ? stateMark(stateAfter({ to, behind })) : 'removed', since({ since: time })];
    return element('tr', { title: explanation }, ...cells.map((cell) => element('td', {}, cell)));
}
