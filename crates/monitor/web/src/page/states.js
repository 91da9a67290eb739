// The states of hosts, by the numbers that `heartprobe_target_state` has.

import { element } from './text.js';

/** Only the page has the last one: a host that is `unknown` behind a dead parent is shown as `down`. */
export const STATES = ['pending', 'up', 'overloaded', 'critical', 'dead', 'zombie', 'unknown', 'down'];

/** The states from the worst on. */
export const WORST_FIRST = ['dead', 'down', 'zombie', 'critical', 'unknown', 'overloaded', 'pending', 'up'];

/** The states of hosts that are known not to work. */
export const DOWN = WORST_FIRST.slice(0, 3);

/** The states of hosts that do not work, or of which nobody knows. */
export const SHOWN_NOT_UP = WORST_FIRST.slice(0, 5);

/** The same as the API knows them. */
export const NOT_UP = SHOWN_NOT_UP.filter((state) => state !== 'down');

/**
 * Returns the state in which a host is shown.
 * @param {{ state: string, behind: boolean }} host
 * @returns {string}
 */
export function shownState({ state, behind }) {
    return behind ? 'down' : state;
}

/**
 * Returns the state in which a host is shown after a change.
 * @param {{ to: ?string, behind?: boolean }} change
 * @returns {?string}
 */
export function stateAfter({ to, behind }) {
    return shownState({ state: to, behind });
}

/**
 * Returns the parameters by which the API selects the hosts that are shown in a state.
 * @param {string} state
 * @returns {{ state: string, behind: ?string }}
 */
export function stateFilter(state) {
    return { state: state === 'down' ? 'unknown' : state, behind: { down: 'true', unknown: 'false' }[state] };
}

/**
 * Returns what the hosts in a state are called in a count or a heading.
 * @param {string} state
 * @returns {string}
 */
export function stateName(state) {
    return state === 'down' ? 'down behind a dead parent' : state;
}

/** Shows the state of a host, which `withSlowness` may have marked. */
export function hostMark(host) {
    return host.slow ? stateMark('overloaded', 'slow') : stateMark(shownState(host));
}

/** Shows the state of a service, and whether it is in maintenance. */
export function serviceMark({ state, maintenance }) {
    return stateMark(state, maintenance === undefined ? state : `${state}, in maintenance`);
}

/** Shows a state with its colour, by its own name or by another text. */
export function stateMark(state, text = state) {
    return element('span', { className: `state ${state}` }, text);
}
