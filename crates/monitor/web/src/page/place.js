// Which part of the fleet a view shows: its heading, and the incidents that belong to it.

import { addressOf, selectorOf } from './address.js';
import { element, update } from './text.js';
import { maintenanceButton } from './window-actions.js';
import { selectorOfZone } from './zones.js';

const place = document.querySelector('#place');

/**
 * Shows the name of a group, a zone or a selection, after links to what contains it.
 * @param {{ group: string, label: string, since: string, until: string, isWall: boolean }} view
 * @param {string[][]} zone The labels of the zone from coarse to fine; none if the view is not a zone.
 */
export function showPlace({ group, label, since, until, isWall }, zone) {
    const link = (name, selector) => element('a', { href: addressOf({ label: selector, since, until, isWall }) }, name);
    const create = () => {
        const above = zone.slice(0, -1).map((part, at) => link(part.join(' '), selectorOfZone(zone.slice(0, at + 1))));
        const name = zone.at(-1)?.join(' ') ?? [group && `group ${group}`, label].filter(Boolean).join(' with ');
        const links = [link('Fleet', ''), ...above].flatMap((one) => [one, ' › ']);
        const hosts = [group && selectorOf('group', group), label].filter(Boolean).join();
        const report = element('a', { href: addressOf({ page: 'report', group, label, since, until }) }, 'Availability report');
        const actions = element('p', { className: 'buttons' }, maintenanceButton(hosts, name), report);
        return element('div', {}, element('nav', { ariaLabel: 'Larger parts of the fleet' }, ...links), element('h1', {}, name), actions);
    };
    update(place, group || label ? [[[location, zone].join(), create]] : []);
}

/**
 * Returns the open incidents of a zone, and how many others there are.
 * @param {{ incidents: import('./incidents.js').Incident[] }} answer
 * @param {string[][]} zone
 * @param {{ id: string }[]} marked The incidents in its graph. Only the monitor knows which of the wider ones have hosts here.
 * @returns {{ incidents: import('./incidents.js').Incident[], elsewhere: number }}
 */
export function incidentsIn({ incidents }, zone, marked) {
    const isHere = ({ id, labels, mesh, scope }) =>
        zone.every(([name, value]) => labels[name] === value) ||
        marked.some((incident) => incident.id === id) ||
        (mesh && zone.some((part) => scope.includes(part.join('='))));
    const here = incidents.filter(isHere);
    return { incidents: here, elsewhere: incidents.length - here.length };
}
