// The view of services: each name on how many hosts it is up, and which are not up, since when and why.

import { actionNotes } from './action-notes.js';
import { addressOf } from './address.js';
import { ask } from './api.js';
import { showCounts } from './counts.js';
import { NOT_UP, WORST_FIRST, serviceMark, stateMark } from './states.js';
import { table } from './table.js';
import { element, number, serviceCause, showParts, since, withAuthor } from './text.js';

/** How many are listed. */
const LISTED = 200;

const page = document.querySelector('#page');

/** Asks for the services of a view, without states or a name for those that are not up, and for the numbers of each name. */
export function load({ group, service, state }) {
    const listed = ask('services', { group, name: service, state: state || (service ? '' : NOT_UP.join()), limit: LISTED });
    return Promise.all([listed, ask('services/names', { group, name: service, limit: LISTED })]);
}

/** Shows what was answered. */
export function show([{ services, next }, names], view) {
    const counts = () => {
        const list = element('nav', { className: 'counts', ariaLabel: 'Services by state' });
        showCounts(list, (state) => names.states[state] ?? 0, view);
        return list;
    };
    const isFiltered = view.group || view.service || view.state;
    const all = isFiltered ? element('a', { href: addressOf({ page: view.page }) }, 'show all') : '';
    const title = [view.service ? `Service ${view.service}` : 'Services', view.group && `in ${view.group}`].filter(Boolean).join(' ');
    const listed = view.state || (view.service ? 'Hosts' : 'Not up');
    const none = isFiltered ? 'None.' : names.services.length === 0 ? 'No service sends heartbeats to this monitor.' : 'No service is down.';
    const more = next ? `These are the ${view.service ? 'first' : 'newest'} ${number(LISTED)}.` : '';
    const rows = () => services.map((service) => [element('span', {}, serviceMark(service), ...actionNotes(service)), name(service, view), host(service, view), since(service), why(service)]);
    const summaries = view.state ? [] : names.services;
    const byName = names.next ? `By name, the first ${number(LISTED)}` : view.service ? 'On all its hosts' : 'By name';
    showParts(page, [
        [location.href, () => element('h1', {}, title, ' ', all)],
        [[names.states, location.href], counts],
        [[summaries, location.href], () => table(byName, ['Hosts', 'Service', 'Why', 'Report'], summaries.map((summary) => summaryRow(summary, view)))],
        [[services, location.href], () => table(listed, ['State', 'Service', 'Host', 'Since', 'Why'], rows())],
        [[services.length, none, more], () => element('p', { className: 'note' }, services.length ? more : none)],
    ]);
}

function summaryRow({ service, hosts, up, hosts_down: down, reasons }, view) {
    const worst = WORST_FIRST.find((state) => reasons.some((reason) => reason.state === state)) ?? 'up';
    const causes = reasons.map((reason) => `${number(reason.hosts)} ${reason.state}: ${serviceCause(service, reason.cause)}`);
    const dead = down > 0 ? [`${number(down)} ${down === 1 ? 'host is' : 'hosts are'} down`] : [];
    const report = element('a', { href: addressOf({ page: 'report', group: view.group, service }) }, 'availability');
    return [stateMark(worst, `${number(up)} of ${number(hosts)} up`), name({ service }, view), [...dead, ...causes].join('; '), report];
}

function name({ service }, { group }) {
    return element('a', { href: addressOf({ page: 'services', group, service }) }, service);
}

function host({ group, target }, { service }) {
    const inGroup = element('a', { className: 'group', href: addressOf({ page: 'services', group, service }) }, group);
    return element('span', {}, element('a', { href: addressOf({ group, target }) }, target), ' ', inGroup);
}

function why({ service, cause, flapping, maintenance, maintenance_author: author }) {
    return serviceCause(service, cause) + (flapping ? '; flapping' : '') + (maintenance === undefined ? '' : `; in maintenance: ${withAuthor(maintenance, author)}`);
}
