// The view of events: changes of verdicts, maintenance and actions, by host and period, a page at a time.

import { addressOf, go } from './address.js';
import { ask } from './api.js';
import { withParameters } from './choices.js';
import { lastEvents } from './events.js';
import { stateAfter, stateMark } from './states.js';
import { table } from './table.js';
import { element, hostName, serviceCause, showParts, since } from './text.js';
import { EXAMPLES, readRange, writeRange } from './time-range.js';
import { withLocalTimes } from './time-zone.js';

/** @typedef {{ group: string, host: string, since: string, until: string, after: string }} View */
/** @typedef {{ time: string, group: string, target: string, service: ?string, from: ?string, to: ?string, explanation: string,
 *     facts: { kind: string }, behind?: boolean, ambiguous?: boolean, action?: object }} PastEvent */
/** @typedef {{ events: PastEvent[], next: ?string, missing: ?string }} Answer */

/** How many events a page has. */
const LISTED = 100;

const page = /** @type {HTMLElement} */ (document.querySelector('#page'));

const askNewest = lastEvents(1);

/** @type {?{ view: View, newest: string, answer: Answer }} */
let last = null;

/**
 * Asks for a page of events. That can search the whole history, so it is repeated only after a new event.
 * @param {View} view
 * @returns {Promise<Answer>}
 */
export async function load(view) {
    const { group, host, since: start, until, after } = view;
    const filter = { group, target: host, maintenance: true, actions: true, fleet: true };
    const isPast = after || Date.parse(until) < Date.now();
    const newest = isPast ? '' : JSON.stringify(await askNewest(filter));
    if (last?.view !== view || last.newest !== newest) {
        last = { view, newest, answer: await ask('events', { ...filter, since: start, until, after, limit: LISTED }) };
    }
    return last.answer;
}

/**
 * Shows them.
 * @param {Answer} answer
 * @param {View} view
 */
export function show({ events, next, missing }, view) {
    const all = view.group || view.host || view.since || view.until ? element('a', { href: 'events' }, 'show all') : '';
    /** @type {(text: string, after: string) => HTMLElement} */
    const link = (text, after) => element('a', { href: withParameters({ after }) }, text);
    const pages = () => [view.after ? link('newest', '') : null, next ? link('older', next) : null];
    const none = view.host ? 'No event in this period. Only a whole name finds a host.' : 'No event in this period.';
    const note = missing ? `Note: ${withLocalTimes(missing)}.` : events.length === 0 ? none : '';
    showParts(page, [
        [location.href, () => element('h1', {}, view.group ? `Events in ${view.group} ` : 'Events ', all)],
        [location.href, () => form(view)],
        [events, () => table('Newest first', ['Time', 'Host', 'State', 'Why'], events.map(row))],
        [note, () => element('p', { className: 'note' }, note)],
        [[location.href, next], () => element('nav', { className: 'choices pages', ariaLabel: 'Further events' }, ...pages())],
    ]);
}

/**
 * @param {View} view
 * @returns {HTMLElement}
 */
function form(view) {
    const shown = writeRange(view);
    const host = element('input', { name: 'host', value: view.host, placeholder: 'web-1', spellcheck: false, autocapitalize: 'off' });
    const period = element('input', { name: 'period', value: shown, placeholder: '03:00 to 04:00, 12h', title: EXAMPLES, spellcheck: false });
    const mistake = element('span', { role: 'alert' });
    /** @param {Event} event */
    const onsubmit = (event) => {
        event.preventDefault();
        const range = period.value === shown ? view : readRange(period.value, Date.now());
        mistake.textContent = range ? '' : `Expected a past time such as ${EXAMPLES}.`;
        if (range) {
            go(withParameters({ host: host.value.trim(), since: range.since, until: range.until, after: '' }));
        }
    };
    const fields = [element('label', {}, 'Host', host), element('label', {}, 'Period', period)];
    return element('form', { className: 'report-form', onsubmit }, ...fields, element('button', {}, 'Show'), mistake);
}

/**
 * @param {PastEvent} event
 * @returns {(string | HTMLElement)[]}
 */
function row(event) {
    const { time, group, target, service, explanation, facts } = event;
    const why = withLocalTimes(service ? serviceCause(service, explanation) : explanation);
    const when = since(/** @type {any} */ ({ since: time }));
    if (!group) {
        return [when, target, facts.kind === 'fleet_changed' ? 'fleet' : 'maintenance', why];
    }
    const name = service ? `${service} on ${hostName(event)}` : hostName(event);
    const link = element('a', { href: addressOf(/** @type {any} */ ({ group, target })) }, name);
    return [when, link, event.action ? 'action' : event.to ? stateMark(stateAfter(event)) : 'removed', why];
}
