// Chooses the scale of round-trip times. Long paths mostly change by a few percent, which a scale
// from zero would hide.

/** A scale that ends below this time (s) begins at zero. */
const SHORT_PATH = 0.002;

/** The least margin around the medians, as a fraction. The history rounds in steps of 1.5 %. */
const MIN_MARGIN = 0.03;

/** The positions of the percentiles in a step. */
const [P5, MEDIAN, P95] = [0, 2, 4];

/**
 * @param {number[]} values
 * @param {number} part
 * @returns {number | undefined}
 */
function quantile(values, part) {
    return values.sort((one, other) => one - other)[Math.floor(part * values.length)];
}

/**
 * Returns the bottom and the top in seconds, with four round intervals between them. Rare peaks
 * are cut off, so that they do not flatten the rest.
 * @param {{ rtt_seconds: ?number[] }[]} steps
 * @param {boolean} isSmall A small graph of a long path gives the median priority over the smoke.
 * @returns {number[]}
 */
export function rttScale(steps, isSmall) {
    /** @type {(at: number, part: number) => number} */
    const of = (at, part) => quantile(steps.flatMap((step) => step.rtt_seconds?.[at] ?? []), part) ?? 0.001;
    const [lowest, highest] = [of(MEDIAN, 0), of(MEDIAN, isSmall ? 0.985 : 0.995)];
    const smokeTop = Math.min(of(P95, 0.95), 3 * of(MEDIAN, 0.95));
    const least = MIN_MARGIN * highest;
    const most = isSmall ? Math.max(2 * least, highest - lowest) : Infinity;
    /** @type {(wanted: number) => number} */
    const margin = (wanted) => Math.min(most, Math.max(least, wanted));
    const [low, high] = [lowest - margin(lowest - of(P5, 0.05)), highest + margin(smokeTop - highest)];
    if (high < SHORT_PATH || low < high / 3) {
        const top = Math.max(1e-5, 1.1 * highest, smokeTop);
        return [0, decade(top) * ([1.2, 1.6, 2, 3, 4, 6, 8].find((factor) => factor * decade(top) >= top) ?? 10)];
    }
    const unit = decade((high - low) / 4);
    const scales = [1, 2, 3, 4, 5, 6, 8, 10, 20].map((factor) => {
        const grain = factor % 5 === 0 ? 5 * unit : unit;
        const bottom = Math.floor(low / grain) * grain;
        return [bottom, bottom + 4 * factor * unit];
    });
    return scales.find(([, top]) => top >= high) ?? [low, high];
}

/**
 * @param {number} value
 * @returns {number} The power of ten at or below it.
 */
function decade(value) {
    return 10 ** Math.floor(Math.log10(value));
}
