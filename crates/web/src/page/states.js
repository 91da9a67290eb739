// The states of hosts, by the numbers that `heartprobe_target_state` has.

import { element } from './text.js';

export const STATES = ['pending', 'up', 'overloaded', 'critical', 'dead', 'zombie', 'unknown'];

/** The states from the worst on. */
export const WORST_FIRST = ['dead', 'zombie', 'critical', 'unknown', 'overloaded', 'pending', 'up'];

/** The states of hosts that do not work, or of which nobody knows. */
export const NOT_UP = WORST_FIRST.slice(0, 4);

/** Shows a state with its colour, by its own name or by another text. */
export function stateMark(state, text = state) {
    return element('span', { className: `state ${state}` }, text);
}
