// @ts-check
// As which user each app knows this one, and so which requests may be sent to it (specification, section 20.3).
//
// A *login* numbers a period in which the credentials have meant the same users. A request keeps the one in which it was made.

/** Beyond this many, the two oldest gaps are merged, which fails the requests that were made between them. */
const MAX_GAPS = 64;

/**
 * @typedef {object} Binding
 * @property {string} tag
 * @property {number} since The first login that is bound to the tag.
 * @property {{ from: number, to: number }[]} gaps The later logins that ended before the app had named their user, without `to`.
 * @property {number} [unconfirmed] The first login whose user the app has yet to name.
 * @property {boolean} [isRegistered] Whether the app has sent a tag in its response to a register.
 */

export class Logins {
  /** @type {Map<string, Binding>} The apps that have sent a tag. */
  #apps = new Map();
  #current = 0;
  #reauthenticated = 0;
  #capacity;
  #isInUse;

  /**
   * @param {number} capacity With so many apps, the tags of those that are not in use are forgotten.
   * @param {(app: string) => boolean} isInUse
   */
  constructor(capacity, isInUse) {
    this.#capacity = capacity;
    this.#isInUse = isInUse;
  }

  get current() {
    return this.#current;
  }

  /** The login that the last reauthentication has begun. */
  get reauthenticated() {
    return this.#reauthenticated;
  }

  /** Begins a login for which every app keeps its user, and returns it. */
  advance() {
    return ++this.#current;
  }

  /** @param {(app: string) => boolean} staysOnline Such an app keeps its user. */
  reauthenticate(staysOnline) {
    this.#reauthenticated = ++this.#current;
    for (const [app, binding] of this.#apps) if (!staysOnline(app)) binding.unconfirmed ??= this.#current;
  }

  /**
   * Returns `false` if the app knows this one as another user than it did during `login`, or may.
   * @param {number} login
   * @param {string} app
   */
  allows(login, app) {
    const binding = login === this.#current ? undefined : this.#apps.get(app);
    return !binding || (login >= binding.since && !this.#gapsOf(binding).some(({ from, to }) => from <= login && login < to));
  }

  /** @param {string} app */
  isUnconfirmed(app) {
    return this.#apps.get(app)?.unconfirmed !== undefined;
  }

  /**
   * Returns whether this tag would change or confirm a user that a register has established. A gateway carries no credential, so it must not.
   * @param {string} app
   * @param {unknown} tag
   */
  needsRegister(app, tag) {
    const binding = this.#apps.get(app);
    return binding?.isRegistered === true && (binding.unconfirmed !== undefined || (tag ?? binding.tag) !== binding.tag);
  }

  /**
   * The application has disconnected from the app, so a gateway may lead to it from now on.
   * @param {string} app
   */
  forgetRegister(app) {
    const binding = this.#apps.get(app);
    if (binding) binding.isRegistered = false;
  }

  /**
   * Binds the requests for an app that has replaced another to the user that they had there.
   * @param {string} previous
   * @param {string} app
   */
  rename(previous, app) {
    const binding = this.#apps.get(previous);
    this.#apps.delete(previous);
    if (binding) this.#apps.set(app, binding);
  }

  /**
   * Returns the key with which a response names the app's last tag, if there is one (specification, rule 20.3.10).
   * @param {string} app
   */
  knownAs(app) {
    const binding = this.#apps.get(app);
    return binding && { knownAs: binding.tag };
  }

  /**
   * Records an app's tag. Returns whether it replaces another.
   * @param {string} app
   * @param {string} tag
   * @param {{ isRegistered?: boolean }} [origin]
   */
  handleTag(app, tag, { isRegistered = false } = {}) {
    const binding = this.#apps.get(app) ?? this.#add(app, tag);
    binding.isRegistered ||= isRegistered;
    if (binding.tag === tag) return false;
    // After an unannounced change, every request so far was the previous user's.
    const since = (binding.unconfirmed ?? Infinity) <= this.#reauthenticated ? this.#reauthenticated : ++this.#current;
    Object.assign(binding, { tag, since, gaps: [], unconfirmed: since });
    return true;
  }

  /**
   * The app is online, as the user of its last tag.
   * @param {string} app
   */
  confirm(app) {
    const binding = this.#apps.get(app);
    if (!binding) return;
    const gaps = this.#gapsOf(binding);
    binding.gaps = gaps.length > MAX_GAPS ? [{ from: gaps[0].from, to: gaps[1].to }, ...gaps.slice(2)] : gaps;
    binding.unconfirmed = undefined;
  }

  /** @param {Binding} binding */
  #gapsOf({ gaps, unconfirmed = Infinity }) {
    return unconfirmed < this.#reauthenticated ? [...gaps, { from: unconfirmed, to: this.#reauthenticated }] : gaps;
  }

  /**
   * An app with the same tag shows which earlier logins were this user's.
   * @param {string} app
   * @param {string} tag
   */
  #add(app, tag) {
    const [twin] = [...this.#apps.values()].filter((other) => other.tag === tag).sort((one, other) => other.since - one.since);
    /** @type {Binding} */
    const binding = twin ? { tag, since: twin.since, gaps: this.#gapsOf(twin) } : { tag, since: this.#reauthenticated, gaps: [] };
    if (this.#apps.size >= this.#capacity) for (const other of this.#apps.keys()) if (!this.#isInUse(other)) this.#apps.delete(other);
    this.#apps.set(app, binding);
    return binding;
  }
}
