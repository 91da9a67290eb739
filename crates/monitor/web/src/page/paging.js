// Whether a host that is down has paged.

import { addressOf } from './address.js';
import { element } from './text.js';

const HOUR_AND_MINUTE = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' };
const TIME = new Intl.DateTimeFormat(undefined, HOUR_AND_MINUTE);
const DAY = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', ...HOUR_AND_MINUTE });

/** The message, what is happening, and what will, by severity. */
const VERBS = {
    critical: ['Page', 'Alerting', 'Will page'],
    warning: ['Warning', 'Open as a warning', 'Will warn'],
    info: ['Message', 'Listed for information', 'Will be listed for information'],
};

/**
 * Returns a text such as "Page delivered (pager). Alerting since 23:14, incident fbfe98." What is unannounced or undelivered is bold.
 * @param {{ state: string, reason: string, due: ?string, incident: ?string, opened: ?string, severity: ?string, deliveries: { rule: string, state: string }[] }} paging
 * @returns {HTMLElement}
 */
export function pagingSentence({ state, reason, due, incident, opened, severity, deliveries = [] }) {
    const at = (time) => (Math.abs(new Date(time) - Date.now()) < 12 * 3_600_000 ? TIME : DAY).format(new Date(time));
    const [message, verb, future] = VERBS[severity] ?? VERBS.warning;
    // Without a rule, the monitor does not know whether anything alerts.
    const present = severity === 'critical' && deliveries.length === 0 ? 'Open as critical' : verb;
    if (state === 'waiting') {
        return element('span', {}, element('b', {}, due ? `${future} by ${at(due)}` : 'No alert yet'), `: ${reason}.`);
    }
    const link = incident ? [', ', element('a', { href: addressOf({ incident }) }, `incident ${incident}`)] : [];
    const sent = [...new Set(deliveries.map((one) => one.state))].map((result) => {
        const rules = deliveries.filter((one) => one.state === result).map((one) => one.rule);
        return element(result === 'delivered' ? 'span' : 'b', {}, `${message} ${result} (${rules.join(', ')}). `);
    });
    return element('span', { className: 'paging' }, ...sent, state === 'excused' || !opened ? `No page for now: ${reason}` : `${present} since ${at(opened)}`, ...link, '.');
}
