// The JSON API of this node.

/** An answer that says why something was not done. */
export class Refused extends Error {
  /**
   * @param {string} message
   * @param {number} status
   * @param {{code?: string, field?: string, done?: any}} [problem] the API's answer; a master of release 0.5 sends no code and no field
   */
  constructor(message, status, { code, field, done } = {}) {
    super(message);
    this.status = status;
    this.code = code;
    this.field = field;
    this.done = done;
  }
}

/** Keeps a whole number as it was written if JavaScript cannot hold it: many a property is a long identifier. */
const exact = (_, value, context) => (Number.isInteger(value) && !Number.isSafeInteger(value) ? (context?.source ?? value) : value);

const parseExactly = (text) => JSON.parse(text, exact);

/** Escapes a part of a path. A browser would resolve the names . and .., so the API accepts them after queue:// or topic://. */
const segment = (part, i, path) => encodeURIComponent(/^\.\.?$/.test(part) ? `${path[i - 1].slice(0, -1)}://${part}` : part);

/** The status of a request that the master does not know. During an upgrade, the master is older than the pages of a slave. */
const needsUpgrade = 501;

let halted = false;

/** Makes all later requests wait forever. After a logout, a request would open the browser's login prompt. */
export const halt = () => (halted = true);

const refusedLogin = Promise.withResolvers();

/** Resolves when the node no longer accepts the login. */
export const unauthenticated = refusedLogin.promise;

/** Waits forever after halt, so that no late answer brings data back to the page. */
const unlessHalted = () => (halted ? new Promise(() => {}) : null);

/**
 * Asks the API.
 * @param {string} method
 * @param {string[]} path segments, not escaped
 * @param {{query?: Object<string, any>, body?: any, repeatable?: boolean, parse?: (text: string) => any}} [options] repeatable marks a change that is safe to repeat
 * @returns {Promise<any>}
 */
export async function ask(method, path, { query = {}, body, repeatable, parse = parseExactly } = {}) {
  await unlessHalted();
  const parameters = new URLSearchParams(Object.entries(query).filter(([, v]) => v != null && v !== ""));
  const init = { method, headers: {}, signal: AbortSignal.timeout(method === "GET" ? 15000 : 290000) };
  if (body !== undefined) {
    init.headers["Content-Type"] = "application/json";
    init.body = JSON.stringify(body);
  }
  const changes = method !== "GET" && path[0] !== "preview" && !repeatable;
  if (changes) { // a browser repeats a request if its connection breaks; the id makes the master refuse that
    const master = () => get(["cluster"], { on: "master" });
    const { term } = await master().catch(master); // the first attempt may have met a dying master
    init.headers["Quorate-Request"] = `${term}-${crypto.getRandomValues(new Uint32Array(3)).join(".")}`;
  }
  const lost = () => {
    throw new Error("The connection was lost." + (changes ? " The outcome is unknown, so check the result before you repeat the change." : ""));
  };
  const r = await fetch(`${location.origin}/api/v1/${path.map(segment).join("/")}?${parameters}`, init).catch(lost);
  if (r.status === 401 && !halted) refusedLogin.resolve(halt());
  await unlessHalted();
  if (r.status === 502 || r.status === 504) lost(); // from a load balancer
  if (!r.ok && r.headers.get("Content-Type")?.startsWith("text/plain")) throw new Refused((await r.text().catch(lost)).trim() || `${r.status} ${r.statusText}`, r.status);
  const answer = r.status === 204 ? null : await r.text().then(r.ok ? parse : parseExactly).catch(() => undefined);
  if (answer?.code === "noRoute") throw new Refused("This is not available until the master is upgraded.", needsUpgrade);
  if (!r.ok) throw new Refused(answer?.detail ?? answer?.error ?? `${r.status} ${r.statusText}`, r.status, answer ?? {});
  if (answer === undefined) lost();
  return answer;
}

export const get = (path, query) => ask("GET", path, { query });
/** The master's status, which is the same through every node. Without a master, that of the node that answers. */
export const clusterStatus = () => get(["cluster"], { on: "master" }).catch(() => get(["cluster"]));
export const post = (path, body = {}) => ask("POST", path, { body });
export const remove = (path, query) => ask("DELETE", path, { query });

/** Runs an operation on messages. If it skips messages, the result has their counts and the explanation. */
export const operate = (path, body, query) => ask("POST", path, { body, query }).catch((e) => {
  if (e.code === "incomplete") return { ...e.done, skipped: e.message };
  throw e;
});
