// The state of every host: the answer of `/api/v1/states`.

import { DOWN, SHOWN_NOT_UP, STATES, WORST_FIRST } from './states.js';

const ZERO = '0'.charCodeAt();
const IN_MAINTENANCE = 'a'.charCodeAt();
const UNANNOUNCED = 'A'.charCodeAt();
const OLD = 'I'.charCodeAt();
const UP = ZERO + STATES.indexOf('up');

/** How bad each character is. Hosts in maintenance are not as bad as others. */
const BADNESS = new Uint8Array(128);

/** What each character means. */
const MEANINGS = [];

STATES.forEach((state, index) => {
    const badness = WORST_FIRST.length - WORST_FIRST.indexOf(state);
    // An old death must not hide a new one in the same cell.
    BADNESS[UNANNOUNCED + index] = 30 + badness;
    BADNESS[ZERO + index] = (DOWN.includes(state) ? 20 : 10) + badness;
    BADNESS[OLD + index] = 10 + badness;
    BADNESS[IN_MAINTENANCE + index] = badness;
    MEANINGS[ZERO + index] = { state, inMaintenance: false };
    MEANINGS[UNANNOUNCED + index] = { state, isUnannounced: true };
    MEANINGS[OLD + index] = { state, isOld: true };
    MEANINGS[IN_MAINTENANCE + index] = { state, inMaintenance: true };
});

/** The hosts of a group. */
export class Group {
    constructor({ group, states, known_dead: knownDead = 0, heat = '' }, heatBounds = []) {
        this.name = group;
        this.knownDead = knownDead;
        this.hosts = new TextEncoder().encode(states);
        this.heat = new TextEncoder().encode(heat);
        this.heatBounds = heatBounds;
        const counts = new Uint32Array(128);
        for (const host of this.hosts) {
            counts[host] += 1;
        }
        // Without those in maintenance: nobody needs to look at them.
        this.counts = Object.fromEntries(STATES.map((state, index) => [state, counts[ZERO + index] + counts[UNANNOUNCED + index] + counts[OLD + index]]));
        this.hasUnannounced = counts.subarray(UNANNOUNCED, OLD).some(Boolean);
        this.hasOld = counts.subarray(OLD, IN_MAINTENANCE).some(Boolean);
        this.inMaintenance = counts.subarray(IN_MAINTENANCE).reduce((sum, count) => sum + count, 0);
        this.downInMaintenance = DOWN.reduce((sum, state) => sum + counts[IN_MAINTENANCE + STATES.indexOf(state)], 0);
        this.down = DOWN.reduce((sum, state) => sum + this.counts[state], 0);
        this.notUp = SHOWN_NOT_UP.reduce((sum, state) => sum + this.counts[state], 0);
    }

    /** Returns the position of the worst host from `first` on, among so many, and which part of them is not up. */
    worst(first, count) {
        const end = Math.min(first + count, this.hosts.length);
        let [position, notUp] = [first, 0];
        for (let at = first; at < end; at += 1) {
            const badness = BADNESS[this.hosts[at]];
            notUp += badness > BADNESS[UP];
            const worst = BADNESS[this.hosts[position]];
            if (badness > worst || (this.heat.length > 0 && badness === worst && this.heat[at] > this.heat[position])) {
                position = at;
            }
        }
        return { position, share: notUp / (end - first) };
    }

    /** Returns the state of a host, and whether it is in maintenance. */
    state(position) {
        return MEANINGS[this.hosts[position]];
    }
}
