// The view of maintenance: what holds now, and what is planned.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { table } from './table.js';
import { element, number, showParts, withAuthor } from './text.js';
import { endButton } from './window-actions.js';

const TIME = new Intl.DateTimeFormat(undefined, {
    weekday: 'short',
    month: 'short',
    day: 'numeric',
    hour: '2-digit',
    minute: '2-digit',
    hourCycle: 'h23',
});

const COLUMNS = ['Hosts', 'Targets', 'From', 'Until', 'Repeats', 'Reason', 'Id', 'Action'];

const page = document.querySelector('#page');

/** @typedef {{ id: string, hosts: string, targets: number, first: { group: string, target: string }[], since: string, until: string,
 *     until_up: boolean, silence: boolean, reason: string, author: ?string, planned: boolean, configured: boolean, cron: ?string, time_zone: ?string }} Window */

/**
 * Asks for all windows.
 * @returns {Promise<Window[]>}
 */
export function load() {
    return ask('maintenance', { planned: true });
}

/**
 * Shows them.
 * @param {Window[]} windows
 */
export function show(windows) {
    const part = (title, wanted) => [wanted, () => table(title, COLUMNS, wanted.map(row))];
    const note = windows.length === 0 ? 'No maintenance holds or is planned. To add some, open a host, a group, a rack or a site.' : '';
    showParts(page, [
        [0, () => element('h1', {}, 'Maintenance')],
        part('Now', windows.filter(({ planned }) => !planned)),
        part('Planned', windows.filter(({ planned }) => planned)),
        [note, () => element('p', { className: 'note' }, note)],
    ]);
}

/**
 * @param {Window} window
 * @returns {(string | HTMLElement)[]}
 */
function row(window) {
    const { id, hosts, targets, covers, first, since, until, until_up: untilUp, reason, author, cron, time_zone: zone } = window;
    const incident = /^incident (\w+)$/.exec(hosts)?.[1];
    const others = targets === 1 ? first[0] : { incident, label: hosts, maintenance: untilUp && 'true' };
    const address = addressOf(window.silence ? { incident } : others);
    const [from, to] = [since, until].map((time) => element('time', { dateTime: time, title: time }, TIME.format(new Date(time))));
    const action = window.planned && window.configured ? 'in the configuration' : endButton(window);
    return [targets === 0 && !window.silence ? hosts : element('a', { href: address }, hosts), covers ?? number(targets), from, untilUp ? (window.silence ? 'it recovers' : 'each host is up') : to, cron ? `${cron} (${zone})` : '', withAuthor(reason, author), id, action];
}
