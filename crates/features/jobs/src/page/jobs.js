// The view of jobs: all with their state, or one with its last runs.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { list, table } from './table.js';
import { duration, element, milliseconds, showParts, withAuthor } from './text.js';
import { clockTime } from './time-zone.js';

/** How many are listed. */
const LISTED = 500;

/** The state of a host whose colour each state has. */
const COLOURS = { pending: 'pending', ok: 'up', running: 'pending', failed: 'dead', missed: 'dead', overrun: 'critical' };

const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium', hourCycle: 'h23' });

const page = document.querySelector('#page');

/** @typedef {{ started: ?string, ended: ?string, duration_seconds: ?number, succeeded: ?boolean, exit_status: ?number,
 *     output?: string }} Run */
/** @typedef {{ id: string, state: string, fault: ?string, maintenance: boolean, schedule: string, due: string, last_success: ?string,
 *     usual_seconds: ?number, runs: Run[], maintenance_reason?: string, maintenance_author?: string }} Job */

/**
 * Asks for the jobs of a view.
 * @param {{ job: string }} view
 * @returns {Promise<{ jobs: Job[], next: ?string }>}
 */
export function load({ job }) {
    return ask('jobs', { name: job, limit: LISTED });
}

/**
 * Returns the jobs that the search finds.
 * @param {string} text
 * @param {number} limit
 * @returns {Promise<import('./found.js').Matches>}
 */
export async function search(text, limit) {
    const { jobs } = await ask('jobs', { text, limit });
    return { title: 'Jobs', links: jobs.map(({ id }) => ({ name: id, view: { page: 'jobs', job: id } })) };
}

/**
 * Shows what was answered.
 * @param {{ jobs: Job[], next: ?string }} answer
 * @param {{ job: string }} view
 */
export function show({ jobs, next }, view) {
    if (view.job && jobs.length === 1) {
        showOne(jobs[0]);
        return;
    }
    const none = view.job ? 'There is no such job.' : 'No job is configured.';
    const note = jobs.length === 0 ? none : next ? `These are the first ${LISTED}, those with a fault first.` : '';
    const faults = jobs.filter(({ fault }) => fault).length;
    showParts(page, [
        ['all', () => element('h1', {}, 'Jobs')],
        [jobs, () => jobTable(`${faults} of ${jobs.length} with a fault`, jobs)],
        [note, () => element('p', { className: 'note' }, note)],
    ]);
}

/**
 * Returns the part of a host's page with its jobs, as `showParts` takes it.
 * @param {{ group: string, target: string }} host
 * @returns {Promise<[Job[], () => HTMLElement]>}
 */
export async function partOfHost({ group, target }) {
    const { jobs } = await ask('jobs', { target: `${group}/${target}`, limit: LISTED });
    return [jobs, () => jobTable('Jobs', jobs)];
}

/**
 * @param {string} title
 * @param {Job[]} jobs
 * @returns {HTMLElement}
 */
function jobTable(title, jobs) {
    const row = (job) => [mark(job), link(job), job.schedule, strip(job.runs), time(job.due), fault(job) ?? (job.refusal ? `a request was refused on ${time(job.refusal.time)}` : '')];
    return table(title, ['State', 'Job', 'Schedule', 'Last runs', 'Due', 'Fault'], jobs.map(row));
}

/**
 * Returns the fault of a job. The monitor has written the time of a missed run in the job's zone, but the page has the browser's.
 * @param {Job} job
 * @returns {?string}
 */
function fault({ fault: text, state, due }) {
    return state === 'missed' ? text.replace(/(on \S+ )?at \d\d:\d\d [^\s;]+/, `at ${clockTime(due)}`) : text;
}

/** @param {Job} job */
function showOne(job) {
    const facts = [
        ['Schedule', job.schedule],
        ['Due', time(job.due)],
        ['Last success', time(job.last_success)],
        ['Usually takes', took(job.usual_seconds)],
        ...(job.refusal ? [['Refused request', `${time(job.refusal.time)}: ${job.refusal.reason}`]] : []),
    ];
    const row = (run) => [result(run), time(run.started), time(run.ended), took(run.duration_seconds)];
    showParts(page, [
        [job.id, () => element('h1', {}, job.id, ' ', element('a', { href: addressOf({ page: 'jobs' }) }, 'show all'))],
        [job, () => element('p', { className: 'verdict' }, mark(job), job.fault ? `: ${fault(job)}` : '')],
        [job, () => list(facts)],
        [job.runs, () => output(job.runs)],
        [job.runs, () => table('Last runs', ['Result', 'Started', 'Ended', 'Took'], job.runs.map(row))],
    ]);
}

/**
 * Returns the output of the last failed run that has sent one.
 * @param {Run[]} runs
 * @returns {HTMLElement}
 */
function output(runs) {
    const run = runs.find((one) => one.output);
    if (!run) {
        return element('section', { hidden: true });
    }
    const title = element('h2', {}, `Output of the run that failed on ${time(run.ended)}`);
    return element('section', {}, title, element('pre', { className: 'output' }, run.output));
}

/**
 * @param {Job} job
 * @returns {HTMLElement}
 */
function mark({ state, maintenance, maintenance_reason: reason, maintenance_author: author }) {
    const label = element('span', { className: `state ${COLOURS[state]}` }, maintenance ? `${state}, in maintenance` : state);
    return maintenance && reason ? element('span', {}, label, `: ${withAuthor(reason, author ?? null)}`) : label;
}

/**
 * @param {Job} job
 * @returns {HTMLElement}
 */
function link({ id }) {
    return element('a', { href: addressOf({ page: 'jobs', job: id }) }, id);
}

/**
 * @param {Run} run
 * @returns {HTMLElement}
 */
function result({ succeeded, exit_status: status }) {
    const failed = status ? `failed with status ${status}` : 'failed';
    const [colour, text] = succeeded === null ? ['pending', 'no end yet'] : succeeded ? ['up', 'succeeded'] : ['dead', failed];
    return element('span', { className: `state ${colour}` }, text);
}

/**
 * Returns a square for each run, the newest last.
 * @param {Run[]} runs
 * @returns {HTMLElement}
 */
function strip(runs) {
    const square = (run) => {
        const { className, textContent } = result(run);
        return element('span', { className, title: `${time(run.started ?? run.ended)}: ${textContent}` });
    };
    const ariaLabel = `${runs.filter(({ succeeded }) => succeeded).length} of ${runs.length} succeeded`;
    return element('span', { className: 'runs', role: 'img', ariaLabel }, ...runs.map(square).reverse());
}

/**
 * @param {?string} text
 * @returns {string}
 */
function time(text) {
    return text ? TIME.format(new Date(text)) : '';
}

/**
 * @param {?number} seconds
 * @returns {string}
 */
function took(seconds) {
    return seconds === null ? '' : seconds < 1 ? milliseconds(seconds) : duration(seconds);
}
