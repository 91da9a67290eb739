// Keeps an error in one part of the page from blanking the others, and shows it.

import { element, update } from './text.js';

const list = document.querySelector('#failures');

/** @type {Map<string, string>} The message of each part that failed the last time. */
const messages = new Map();

/**
 * Draws a part, or says why that failed.
 * @param {string} part Such as `the map`.
 * @param {() => void} draw
 */
export function drawPart(part, draw) {
    try {
        draw();
        messages.delete(part);
    } catch (error) {
        console.error(error);
        messages.set(part, `Cannot update ${part}: ${error instanceof Error ? error.message : error}`);
    }
    update(list, Array.from(messages.values(), (text) => [text, () => element('li', {}, text)]));
}

/** Forgets the failures of the previous view. */
export function clearFailures() {
    messages.clear();
    update(list, []);
}

/**
 * Returns the answer to a request, or throws its error.
 * @template T
 * @param {PromiseSettledResult<T>} result
 * @returns {T}
 */
export function answerOf(result) {
    if (result.status === 'rejected') {
        throw result.reason;
    }
    return result.value;
}
