// The list of hosts: which, since when, why.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { pagingSentence } from './paging.js';
import { NOT_UP, shownState, stateFilter, stateMark, stateName } from './states.js';
import { element, number, since, update } from './text.js';

/** How many are listed. */
const LISTED = 200;

const [title, rows, note] = ['h1', 'tbody', 'p'].map((selector) => document.querySelector(`#hosts ${selector}`));

/** Asks for the hosts of a view: those that are not up, unless it tells others. Of those in maintenance it has only who is looked for. */
export function askHosts({ group, label, state, text, maintenance }) {
    return ask('targets', {
        group,
        label,
        text,
        ...stateFilter(state || (text || maintenance ? '' : [...NOT_UP, ...(group || label ? ['lossy'] : [])].join())),
        maintenance: maintenance || (text || label ? '' : 'false'),
        order: 'newest',
        limit: LISTED,
    });
}

/** Lists these hosts. */
export function showHosts(page, view) {
    const isFiltered = view.group || view.label || view.state || view.text || view.maintenance;
    const all = isFiltered ? element('a', { href: addressOf({ isWall: view.isWall }) }, 'show all') : '';
    update(title, [[location.search, () => element('span', {}, heading(view), ' ', all)]]);
    const signature = ({ group, target, state, behind, since, cause, flapping, lossy, loss, maintenance, paging }) =>
        [group, target, state, behind, since, cause, flapping, lossy && loss, maintenance, JSON.stringify(paging), location].join();
    update(
        rows,
        page.targets.map((target) => [signature(target), () => row(target, view)]),
    );
    const none = isFiltered ? 'None.' : 'No host is down.';
    const more = page.next ? `These are the newest ${number(LISTED)}. A group, a state or a search shows others.` : '';
    note.textContent = page.targets.length ? more : none;
}

function heading({ group, label, state, text, maintenance }) {
    const which = state ? stateName(state).replaceAll(',', ', ') : text || maintenance ? 'Hosts' : group || label ? 'Not up or lossy' : 'Not up';
    const parts = [which, maintenance && 'in maintenance', group && `in ${group}`, label && `with ${label}`, text && `with “${text}”`];
    return parts.filter(Boolean).join(' ');
}

function row(target, view) {
    const { group, cause, flapping, lossy, loss, maintenance } = target;
    const name = element('a', { href: addressOf({ group, target: target.target }) }, target.target);
    const inGroup = element('a', { className: 'group', href: addressOf({ ...view, group }) }, group);
    const why = [cause, lossy && `loses ${Math.round(100 * loss)} % of pings`, flapping && 'flapping', maintenance && `in maintenance: ${maintenance}`]
        .filter(Boolean).join('; ');
    return element(
        'tr',
        { className: maintenance === null || view.maintenance ? '' : 'maintenance' },
        element('td', {}, stateMark(shownState(target))),
        element('th', { scope: 'row' }, name, ' ', view.group ? '' : inGroup),
        element('td', {}, since(target)),
        element('td', {}, why, ...(target.paging && maintenance === null ? ['. ', pagingSentence(target.paging)] : [])),
    );
}
