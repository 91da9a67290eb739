// Asks the monitor.

const ROOT = new URL('api/v1/', document.baseURI);

/** An answer that takes longer, in ms, is none. */
const TIMEOUT = 10_000;

let current = new AbortController();

/** The monitor has answered, but not what was asked for. Its `cause` is the status of the answer. */
export class Problem extends Error {}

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
    // Behind a proxy on plain HTTP, only this header tells the monitor that its own page asks.
    const headers = { 'Content-Type': 'application/json', 'Heartprobe-Origin': location.origin };
    const options = { method, headers, body: body && JSON.stringify(body), signal: AbortSignal.timeout(3 * TIMEOUT) };
    return (await checked(await fetch(new URL(path, ROOT), options))).json();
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
    return checked(await fetch(url, { signal }));
}

async function checked(response) {
    const { ok, status } = response;
    if (!ok) {
        const problem = await response.json().catch(() => ({}));
        throw new Problem(problem.detail ?? `the monitor answered ${status}`, { cause: status });
    }
    return response;
}
