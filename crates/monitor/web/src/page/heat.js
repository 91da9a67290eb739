// Colours the map by delay or loss: the choice, the scale and its legend.

import { choice, withParameters } from './choices.js';
import { stateMark } from './states.js';
import { element, update } from './text.js';

/** @typedef {{ heat: Uint8Array, heatBounds: number[] }} Part A group or a zone. */

/** The character of the lowest step. Hosts without a value have a lower one. */
export const LOWEST_STEP = '0'.charCodeAt(0);

/** The ends of the scale of delays move by half a decade, so that the colours rarely shift. */
const ROUNDING = 3;

const NAMES = { '': 'state', rtt: 'delay', loss: 'loss' };

const [choices, legend] = ['#colouring', '#scale'].map((selector) => document.querySelector(selector));

/**
 * Shows the choice of colours and the legend.
 * @param {Part[]} parts
 * @param {string} heat The view's choice.
 * @returns {?string[]} The colour of each step, as `#rrggbb`; `null` for the colours of the states.
 */
export function showHeat(parts, heat) {
    const links = Object.entries(NAMES).map(([value, name]) => [
        [value, location].join(),
        () => choice(withParameters({ heat: value }), name, value === heat),
    ]);
    update(choices, links);
    const bounds = parts[0]?.heatBounds ?? [];
    if (!heat || bounds.length === 0) {
        update(legend, []);
        return null;
    }
    const [first, last] = heat === 'rtt' ? usedSteps(parts, bounds.length) : [0, bounds.length];
    const ramp = getComputedStyle(document.documentElement).getPropertyValue('--heat').trim().split(' ');
    const colours = Array.from({ length: bounds.length + 1 }, (_, step) => blend(ramp, (step - first) / (last - first)));
    const [factor, title] = heat === 'rtt' ? [1000, 'Delay (ms)'] : [100, 'Loss (%)'];
    const bound = (/** @type {number} */ step) => Number((factor * bounds[step]).toPrecision(2));
    const swatches = colours.slice(first, last + 1).map((colour, at) => {
        const swatch = element('span', { className: 'step' }, first + at < last ? bound(first + at) : `>${bound(last - 1)}`);
        swatch.style.borderColor = colour;
        return swatch;
    });
    const create = () => element('p', {}, title, element('span', {}, ...swatches), stateMark('dead', 'down'), stateMark('unknown', 'no value'));
    update(legend, [[[heat, colours].join(), create]]);
    return colours;
}

/**
 * Returns the ends of a scale that fits nearly all hosts, with room above for a slow rack.
 * @param {Part[]} parts
 * @param {number} highest The highest step.
 * @returns {number[]}
 */
function usedSteps(parts, highest) {
    const counts = new Uint32Array(128);
    parts.forEach(({ heat }) => heat.forEach((character) => (counts[character] += 1)));
    let total = 0;
    const sums = counts.subarray(LOWEST_STEP).map((count) => (total += count));
    const [low, high] = [0.05, 0.99].map((fraction) => sums.findIndex((sum) => sum >= fraction * total));
    // A scale of less than a decade would make noise look like a finding.
    const first = Math.min(ROUNDING * Math.floor(low / ROUNDING), highest - 2 * ROUNDING);
    const last = Math.max(ROUNDING * Math.ceil((high + 1) / ROUNDING), first + 2 * ROUNDING);
    return [first, Math.min(last, highest)];
}

/**
 * Returns the colour at a position on a ramp.
 * @param {string[]} ramp Colours as `#rrggbb`.
 * @param {number} position Clamped to the range from 0 to 1.
 * @returns {string}
 */
function blend(ramp, position) {
    const at = Math.min(1, Math.max(0, position)) * (ramp.length - 1);
    const channels = [1, 3, 5].map((start) => {
        const [from, to] = [Math.floor(at), Math.ceil(at)].map((stop) => parseInt(ramp[stop].slice(start, start + 2), 16));
        return Math.round(from + (to - from) * (at % 1)).toString(16).padStart(2, '0');
    });
    return `#${channels.join('')}`;
}
