// The list of hosts: which, since when, why.

import { actionNotes } from './action-notes.js';
import { addressOf } from './address.js';
import { choice } from './choices.js';
import { MEASURES, SPARKLINE, measureCells, measureHeaders, showMeasuredRows } from './measures.js';
import { pagingSentence } from './paging.js';
import { searchHosts, searchedSelector } from './search.js';
import { withSlowness } from './slow.js';
import { NOT_UP, WORST_FIRST, hostMark, stateFilter, stateName } from './states.js';
import { element, isPhone, number, since, update, withAuthor } from './text.js';
import { refreshUptimes, uptimeOf } from './uptime.js';

/** How many are listed. */
const LISTED = 200;

/** Up to this many hosts are all listed at once: a /24 fits. */
const SMALL = 256;

/** The most hosts that a report lists. It also has those that were removed. */
const MAX_REPORTED = 1_000;

/** A view counts as a network only if more addresses than this, and most of all, have never answered. */
const FEW = 5;

/** How many rows a folded list has. */
const FOLDED = { phone: 6, desktop: 8 };

/** A list of all hosts is not folded up to this length, and else is folded to it. */
const SHORT = 24;

/** The address at which the reader has asked for all rows. */
let unfolded = null;

const [section, news, graphs] = ['#hosts', '#news', '#graphs'].map((selector) => document.querySelector(selector));
const [title, head, rows, note, unfold] = ['h1', 'thead', 'tbody', 'p', '#unfold'].map((selector) => document.querySelector(`#hosts ${selector}`));

/**
 * Asks for the hosts of a view: those that are not up, unless it tells others. Of those in maintenance it has only who is looked for.
 * A view of few hosts, as `count` says, lists them all.
 */
export async function askHosts({ group, label, state, text, maintenance, sort }, count) {
    const isSmall = count <= SMALL;
    const isTrouble = !(state || text || maintenance || sort || isSmall);
    const isWhole = isSmall && !(state || text || maintenance || sort);
    const page = await searchHosts({
        group,
        label,
        text,
        ...stateFilter(isTrouble ? [...NOT_UP, ...(group || label ? ['lossy'] : [])].join() : state),
        maintenance: maintenance || (text || label || (isSmall && !state) ? '' : 'false'),
        order: sort || (isWhole ? '' : 'causes'),
        limit: isSmall ? SMALL : LISTED,
        sparkline: SPARKLINE,
    });
    return { ...page, isTrouble, isWhole, hasUptimes: isSmall && !(group || label) };
}

function isExactMatch({ group, target }, { text }) {
    return [target, `${group}/${target}`].some((name) => name.toLowerCase() === text.toLowerCase());
}

/** Returns the host that a search means: the only one with that name, or the only match. */
export async function findHost(view) {
    const { targets } = await askHosts(view, Infinity);
    const named = targets.filter((host) => isExactMatch(host, view));
    return [named, targets].find((hosts) => hosts.length === 1)?.[0];
}

/** The rows of an outage are all alike, and would push the rest of the page out of reach. */
function rowLimit({ isTrouble, isWhole, targets }, view) {
    const isLong = isTrouble || (isWhole && targets.length > SHORT);
    if (!isLong || view.isWall || location.href === unfolded) {
        return Infinity;
    }
    return isPhone() ? FOLDED.phone : isTrouble ? FOLDED.desktop : SHORT;
}

/**
 * Puts the list before the graphs, unless they are what the reader came for: on a wall, or in a
 * group or zone in which no host is down. Under loss, hosts are `critical` for moments, which must
 * not move the list.
 */
function placeList({ isTrouble, isWhole, targets }, { group, label, isWall }) {
    const isHealthyPart = (group || label) && (isTrouble || isWhole) && !targets.some((host) => isDown(host) && host.state !== 'critical');
    const previous = isWall || isHealthyPart ? graphs : news;
    if (section.previousElementSibling !== previous) {
        previous.after(section);
    }
}

/** Fills the column of uptimes. The rest of a row keeps its focus and its selected text. */
function showUptimes() {
    for (const cell of rows.querySelectorAll('.uptime')) {
        cell.textContent = uptimeOf(cell.dataset);
    }
}

function isDown({ state, maintenance }) {
    return NOT_UP.includes(state) && maintenance === null;
}

/** Puts hosts in trouble first, and the empty addresses of a network last. */
function sortByUrgency(targets) {
    const isEmpty = ({ pings, behind, address, target }) => pings?.answered === 0 && !behind && address?.includes(target);
    const isNetwork = targets.filter(isEmpty).length > Math.max(FEW, targets.length / 2);
    const isTroubled = ({ state, lossy, slow, flapping, actions }) => state === 'overloaded' || lossy || slow || flapping || actions?.length;
    const rank = (target) => (isNetwork && isEmpty(target) ? 3 : isDown(target) ? 0 : isTroubled(target) ? 1 : 2);
    const badness = (target) => (isDown(target) ? WORST_FIRST.indexOf(target.state) : 0);
    targets.sort((one, other) => rank(one) - rank(other) || badness(one) - badness(other));
}

/** Lists these hosts. `excused`: how many hosts of the fleet are down in maintenance. */
export function showHosts(page, view, incidents, excused) {
    const targets = page.targets.map((target) => withSlowness(target, incidents));
    if (page.isWhole) {
        sortByUrgency(targets);
    } else if (view.text && !view.sort) {
        targets.sort((one, other) => isExactMatch(other, view) - isExactMatch(one, view));
    }
    placeList(page, view);
    const shown = targets.slice(0, rowLimit(page, view));
    unfold.hidden = shown.length === targets.length;
    unfold.textContent = `Show ${number(targets.length - shown.length)} more`;
    unfold.onclick = () => {
        unfolded = location.href;
        showHosts(page, view, incidents, excused);
        rows.children[shown.length].querySelector('a').focus();
    };
    const isFiltered = view.group || view.label || view.state || view.text || view.maintenance;
    const all = isFiltered ? element('a', { href: addressOf({ isWall: view.isWall }) }, 'show all') : '';
    const label = targets.length > 0 && searchedSelector(view);
    const part = label ? [' ', element('a', { href: addressOf({ group: view.group, label }) }, 'open their view')] : [];
    update(title, [[location.search + page.isTrouble + part.length, () => element('span', {}, heading(view, page.isTrouble), ...part, ' ', all)]]);
    update(head, [[location.search + page.hasUptimes, () => headers(view, page.hasUptimes)]]);
    head.parentElement.hidden = page.targets.length === 0;
    const signature = ({ group, target, state, behind, since, cause, flapping, lossy, loss, maintenance, paging, actions, rtt_seconds: rtt }) =>
        [rtt === null && loss === null, group, target, state, behind, since, cause, flapping, lossy && loss, maintenance, JSON.stringify([paging, actions]), page.hasUptimes, location].join();
    showMeasuredRows(rows, shown, signature, (target) => row(target, view, page.hasUptimes));
    if (page.hasUptimes) {
        showUptimes();
        refreshUptimes(MAX_REPORTED, showUptimes);
    }
    title.hidden = page.isTrouble && !isFiltered && targets.length === 0;
    const none = isFiltered ? 'None.' : `No host is down${excused > 0 ? `, except for ${number(excused)} in maintenance` : ''}.`;
    const more = page.next && unfold.hidden ? `These are the ${view.sort ? 'worst' : 'newest'} ${number(LISTED)}. A group, a state or a search shows others.` : '';
    note.textContent = page.targets.length === 0 || (page.isWhole && !isFiltered && !page.targets.some(isDown)) ? none : more;
}

/** A click on a figure's title sorts by it, and a second click undoes that. */
function headers(view, hasUptimes) {
    const link = (sort, name) => choice(addressOf({ ...view, sort: sort === view.sort ? '' : sort }), name, sort === view.sort);
    const titles = ['State', 'Host', 'Since', 'Why'].map((name) => element('th', { scope: 'col' }, name));
    const uptime = element('th', { scope: 'col', className: 'uptime', title: 'Of the time that was observed in the last 24 hours' }, 'Uptime 24 h');
    return element('tr', {}, ...titles.toSpliced(2, 0, hasUptimes ? uptime : null), ...measureHeaders(link));
}

function heading({ group, label, state, text, maintenance, sort }, isTrouble) {
    const which = state ? stateName(state).replaceAll(',', ', ') : !isTrouble ? 'Hosts' : group || label ? 'Not up or lossy' : 'Not up';
    const parts = [which, maintenance && 'in maintenance', group && `in ${group}`, label && `with ${label}`, text && `with “${text}”`];
    return [...parts, MEASURES[sort] && `by ${MEASURES[sort][0]}, worst first`].filter(Boolean).join(' ');
}

function row(target, view, hasUptime) {
    const { group, cause, flapping, lossy, loss, maintenance } = target;
    const name = element('a', { href: addressOf({ group, target: target.target }) }, target.target);
    const inGroup = element('a', { className: 'group', href: addressOf({ ...view, group }) }, group);
    const why = [cause, lossy && `loses ${Math.round(100 * loss)} % of pings`, flapping && 'flapping', maintenance && `in maintenance: ${withAuthor(maintenance, target.maintenance_author)}`]
        .filter(Boolean).join('; ');
    const uptime = element('td', { className: 'uptime' });
    Object.assign(uptime.dataset, { group, target: target.target });
    // A silent host has no figures, and those of a zombie say nothing about its fault, unless the list is sorted by one.
    const hasFigures = (target.state !== 'zombie' || view.sort) && !(target.rtt_seconds === null && loss === null);
    const isHealthy = target.state === 'up' && !(target.slow || lossy || flapping);
    return element(
        'tr',
        { className: maintenance === null ? (isHealthy ? 'healthy' : '') : view.maintenance ? '' : 'maintenance' },
        element('td', { className: 'status' }, hostMark(target), ...actionNotes(target)),
        element('th', { scope: 'row' }, name, ' ', view.group ? '' : inGroup),
        hasUptime ? uptime : null,
        element('td', { className: 'since' }, since(target.slow ?? target)),
        element('td', { className: 'why', colSpan: hasFigures ? 1 : 4 }, why, ...(target.paging && maintenance === null ? ['. ', pagingSentence(target.paging)] : [])),
        ...measureCells(target),
    );
}
