// Whether a host that is down has paged.

import { addressOf } from './address.js';
import { element } from './text.js';

const HOUR_AND_MINUTE = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' };
const TIME = new Intl.DateTimeFormat(undefined, HOUR_AND_MINUTE);
const DAY = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', ...HOUR_AND_MINUTE });

/** What has happened, and what will, by severity. */
const VERBS = {
    critical: ['Paged', 'Pages'],
    warning: ['Got a ticket', 'Gets a ticket'],
    info: ['Listed without a notification', 'Is listed without a notification'],
};

/**
 * Returns a sentence such as "Paged at 23:14, incident fbfe98." It is bold while the host is unannounced.
 * @param {{ state: string, reason: string, due: ?string, incident: ?string, opened: ?string, severity: ?string }} paging
 * @returns {HTMLElement}
 */
export function pagingSentence({ state, reason, due, incident, opened, severity }) {
    const at = (time) => (Math.abs(new Date(time) - Date.now()) < 12 * 3_600_000 ? TIME : DAY).format(new Date(time));
    const [past, future] = VERBS[severity] ?? VERBS.warning;
    if (state === 'waiting') {
        return element('span', {}, element('b', {}, due ? `${future} at ${at(due)}` : 'Not announced yet'), `: ${reason}.`);
    }
    const link = incident ? [', ', element('a', { href: addressOf({ incident }) }, `incident ${incident}`)] : [];
    return element('span', { className: 'paging' }, state === 'excused' || !opened ? `Needs no page: ${reason}` : `${past} at ${at(opened)}`, ...link, '.');
}
