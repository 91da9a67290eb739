// The view of services: how many are in which state, and which are not up, since when and why.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { showCounts } from './counts.js';
import { NOT_UP, stateMark } from './states.js';
import { table } from './table.js';
import { element, number, showParts, since } from './text.js';

/** How many are listed. */
const LISTED = 200;

const page = document.querySelector('#page');

/** Asks for the services of a view, without states or a text for those that are not up, and for the numbers of all. */
export function load({ group, state, text }) {
    const listed = ask('services', { group, text, state: state || (text ? '' : NOT_UP.join()), limit: LISTED });
    return Promise.all([listed, ask('summary')]);
}

/** Shows what was answered. */
export function show([{ services, next }, summary], view) {
    const groups = summary.groups.filter((group) => !view.group || group.group === view.group);
    const total = (state) => groups.reduce((sum, group) => sum + (group.services[state] ?? 0), 0);
    const counts = () => {
        const list = element('nav', { className: 'counts', ariaLabel: 'Services by state' });
        showCounts(list, total, view);
        return list;
    };
    const isFiltered = view.group || view.state || view.text;
    const all = isFiltered ? element('a', { href: addressOf({ page: view.page }) }, 'show all') : '';
    const title = ['Services', view.group && `in ${view.group}`, view.text && `with “${view.text}”`].filter(Boolean).join(' ');
    const listed = view.state || (view.text ? 'Found' : 'Not up');
    const hasNone = groups.every((group) => Object.keys(group.services).length === 0);
    const none = hasNone ? 'No service sends heartbeats to this monitor.' : isFiltered ? 'None.' : 'No service is down.';
    const more = next ? `These are the newest ${number(LISTED)}.` : '';
    const rows = () => services.map((service) => [stateMark(service.state), name(service), host(service), since(service), why(service)]);
    showParts(page, [
        [location.href, () => element('h1', {}, title, ' ', all)],
        [[groups.map((group) => group.services), location.href], counts],
        [services, () => table(listed, ['State', 'Service', 'Host', 'Since', 'Why'], rows())],
        [[services.length, hasNone, more], () => element('p', { className: 'note' }, services.length ? more : none)],
    ]);
}

function name({ service }) {
    return element('a', { href: addressOf({ page: 'services', text: service }) }, service);
}

function host({ group, target }) {
    const inGroup = element('a', { className: 'group', href: addressOf({ page: 'services', group }) }, group);
    return element('span', {}, element('a', { href: addressOf({ group, target }) }, target), ' ', inGroup);
}

function why({ cause, flapping }) {
    return flapping ? `${cause}; flapping` : cause;
}
