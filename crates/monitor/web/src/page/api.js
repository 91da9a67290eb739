// Asks the monitor.

const ROOT = new URL('api/v1/', document.baseURI);

/** An answer that takes longer, in ms, is none. */
const TIMEOUT = 10_000;

/** Tells the monitor that its own page asks. Behind a proxy on plain HTTP, nothing else does. */
const OWN_PAGE = { 'Heartprobe-Origin': location.origin };

let current = new AbortController();

/** Before the first answer, a browser may need the usual challenge to send its password. */
let hasAnswered = false;

/** The monitor has answered, but not what was asked for. Its `cause` is the status of the answer. */
export class Problem extends Error {}

/** Returns a refusal of the monitor for a form, without its advice for the command line. */
export function withoutCommands(detail) {
    return detail.split('; ').filter((clause, at) => at === 0 || !/(^| )--\w|run: heartprobe/.test(clause)).join('; ');
}

/** Returns the answer to a question such as `targets`, without those parameters that are empty. */
export async function ask(path, parameters = {}) {
    return (await request(path, parameters)).json();
}

/** Returns the answer and its tag; `null` if it still has this tag. */
export async function askIfChanged(path, tag) {
    const response = await request(path);
    const newTag = response.headers.get('etag');
    if (newTag === tag) {
        await response.body?.cancel();
        return null;
    }
    return { answer: await response.json(), tag: newTag };
}

/**
 * Makes a change, and returns the answer. Another view does not abandon it.
 * @param {string} method
 * @param {string} path
 * @param {object} [body]
 * @returns {Promise<any>}
 */
export async function send(method, path, body) {
    const headers = { 'Content-Type': 'application/json', ...OWN_PAGE };
    const options = { method, headers, body: body && JSON.stringify(body), signal: AbortSignal.timeout(3 * TIMEOUT) };
    const response = await checked(await fetch(new URL(path, ROOT), options));
    return response.status === 204 ? null : response.json();
}

/** Ends all requests that are under way: nobody waits for their answers any more, and the monitor has less to do. */
export function abandon() {
    current.abort();
    current = new AbortController();
}

async function request(path, parameters = {}) {
    const url = new URL(path, ROOT);
    for (const [name, value] of Object.entries(parameters)) {
        if (value) {
            url.searchParams.set(name, value);
        }
    }
    // The rest of an answer may be lost, too: its reader gets the signal as well.
    const signal = AbortSignal.any([current.signal, AbortSignal.timeout(TIMEOUT)]);
    const response = await checked(await fetch(url, { signal, headers: hasAnswered ? OWN_PAGE : {} }));
    // Browsers remember a password for the folder of a path, and for all below it.
    hasAnswered ||= path === 'monitor';
    return response;
}

async function checked(response) {
    const { ok, status } = response;
    if (!ok) {
        const problem = await response.json().catch(() => ({}));
        throw new Problem(problem.detail ?? `the monitor answered ${status}`, { cause: status });
    }
    return response;
}
