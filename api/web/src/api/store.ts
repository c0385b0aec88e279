// The data of all pages: lists of the cluster's objects. They are read again after each event; loads and progress,
// which change without events, every few seconds.
import { batch, computed, effect, signal, type Signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { byPlace } from "../frame/inventory";
import { get, post, Problem, stream } from "./api";
import { loaded, type Reply } from "./reply";
import { me } from "./rights";
import type { ClusterEvent, Domain, Host, Me, Overview, Status, Task } from "./types";

/** undefined: not known yet; null: not logged in. */
export const session = signal<Status | null | undefined>(undefined);
/** The user has logged in, but has to add a second factor before anything else. */
export const enrolling = signal(false);
/** Why the server ended the session. */
export const ended = signal("");
export const connected = signal(true);
export const hosts = signal<Host[]>([]);
export const domains = signal<Domain[]>([]);
export const tasks = signal<Task[]>([]);
export const events = signal<ClusterEvent[]>([]);
/** Whether `events` has the stored events yet. The other lists are read before any page is shown. */
export const eventsRead = signal<Reply<true>>(undefined);
/** The cluster at a glance: sentences, findings and the checklist. undefined: the user may not see it. */
export const overview = signal<Overview | undefined>(undefined);

export const domainByName = computed(() => new Map(domains.value.map((domain) => [domain.name, domain])));
/** Whether the user has a role on the whole cluster: others do not see its hosts. */
export const seesCluster = computed(() => hosts.value.length > 0);
/** A text, so that new loads of the hosts do not sort all domains again. */
const hostNames = computed(() => hosts.value.map((host) => host.name).join(" "));
export const places = computed(() => byPlace(domains.value, hostNames.value.split(" ")));
export const running = computed(() => tasks.value.filter((task) => task.state === "running"));

const QUIET_MS = 250;
/** A large cluster always has events, and would send its long lists without a pause. */
const QUIET_MS_PER_DOMAIN = 0.25;
const LOADS_MS = 3000;
const FINDINGS_MS = 15_000;
/** An overview that takes longer is only read again for events that tell of trouble or of hosts. */
const CHEAP_MS = 300;
/** While there are problems, it is also read after this multiple of the time that it took. */
const RECOVERY_PAUSE = 5;
/** A dead host does not refuse requests: it does not answer. */
const SILENT_MS = 8000;
const GIVE_UP_MS = 30_000;
const RESOURCE_MS = 15_000;
/** The addresses and loads of domains change without events. A long list is read less often. */
const DOMAINS_MS = 8000;
const MS_PER_DOMAIN = 10;
const EVENTS_KEPT = 2000;
let source: EventSource | undefined;
let heard = ""; // the last event's id
let timer = 0;
let news: ClusterEvent[] = [];
let waiting = false;
let verified = { at: 0, took_ms: 0 };
let replied = 0;
let domainsDue = 0;
let reading: Promise<void> | undefined;
/** Whether the domains have to be read: loads and progress change without them. */
let changed = false;

/** The time of the last answer of the server. */
export const repliedAt = () => replied;

/** Reads something that users with a role on only a part of the cluster may be unable to see. */
async function ifAllowed<T>(path: string, otherwise: T, abort?: AbortSignal): Promise<T> {
  try {
    return await get<T>(path, abort);
  } catch (error) {
    if (error instanceof Problem && (error.status === 403 || error.status === 404)) return otherwise;
    throw error;
  }
}

/**
 * A page serves one user. If another one logs in, here or in another tab, it is loaded anew: that ends the lists,
 * notifications, drafts and queued requests of the first.
 */
async function readMe(abort?: AbortSignal): Promise<Me> {
  const who = await get<Me>("me", abort);
  if (!me.value || me.value.user.name === who.user.name) return who;
  session.value = undefined;
  location.reload();
  return new Promise(() => {});
}

/** afterChange: there were events, or the user has done something. */
async function readOverview(afterChange: boolean, fresh: ClusterEvent[], abort: AbortSignal) {
  const began = Date.now();
  const matters = (event: ClusterEvent) => event.severity !== "info" || event.kind.startsWith("host-");
  // The end of a problem need not have an event.
  const troubled = overview.value?.problem_count;
  const recovering = troubled && began - verified.at > RECOVERY_PAUSE * verified.took_ms;
  const wanted = verified.took_ms < CHEAP_MS ? afterChange || troubled : recovering || fresh.some(matters);
  if (began - verified.at < FINDINGS_MS && !wanted) return overview.value;
  const reply = await ifAllowed<Overview | undefined>("cluster/overview", undefined, abort);
  verified = { at: began, took_ms: Date.now() - began };
  return reply;
}

/** An event that counts repetitions replaces its earlier occurrences. */
function withoutRepeated(list: ClusterEvent[]): ClusterEvent[] {
  const newest = new Map(list.map((event) => [event.first_id, event]));
  return list.filter((event) => newest.get(event.first_id) === event);
}

/** Events are shown together with the lists and problems that were read after them. */
async function read() {
  const abort = AbortSignal.timeout(GIVE_UP_MS);
  const fresh = [...news];
  const withDomains = changed || fresh.length > 0 || !connected.value || Date.now() > domainsDue;
  const silence = setTimeout(() => (connected.value = false), SILENT_MS);
  changed = false;
  const [who, h, t, d, o] = await Promise.all([
    readMe(abort),
    get<Host[]>("hosts", abort).finally(() => clearTimeout(silence)),
    get<Task[]>("tasks", abort),
    withDomains ? get<Domain[]>("domains", abort) : domains.value,
    readOverview(withDomains, fresh, abort),
  ]);
  replied = Date.now();
  if (withDomains) domainsDue = replied + DOMAINS_MS + d.length * MS_PER_DOMAIN;
  news = news.slice(fresh.length);
  // Users who do not see the whole cluster get no event when their roles change.
  changed ||= !withDomains && who !== me.value;
  batch(() => {
    me.value = who;
    hosts.value = h;
    tasks.value = t;
    domains.value = d;
    overview.value = o;
    if (fresh.length > 0) events.value = withoutRepeated([...events.value, ...fresh]).slice(-EVENTS_KEPT);
    connected.value = true;
  });
}

async function readWhileChanged() {
  try {
    do await read();
    while (changed);
  } catch (error) {
    if (error instanceof Problem && error.status === 401) leave();
    else connected.value = false;
  }
  reading = undefined;
}

/** One reading runs at a time, so that a late answer cannot replace a newer one. */
export function refresh(withDomains = true): Promise<void> {
  changed ||= withDomains;
  return (reading ??= readWhileChanged());
}

/** Something that only some pages need. */
interface Resource {
  reply: Signal<Reply<unknown>>;
  /** The number of components that show it. */
  users: number;
  watcher?: ReturnType<typeof watch>;
}

const resources = new Map<string, Resource>();

/**
 * Sends the request after each event and at an interval, one at a time. If a repetition fails, the last answer stays,
 * and with it the dialogs that the user has opened.
 */
function watch(request: () => Promise<unknown>, reply: Resource["reply"], everyMs: number) {
  let [busy, due, stopped] = [false, false, false];
  async function load() {
    due = busy;
    if (busy || stopped) return;
    busy = true;
    const next = await request().catch((error) => (loaded(reply.peek()) ? reply.peek() : error));
    busy = false;
    if (!stopped) reply.value = next;
    if (due) load();
  }
  const timer = window.setInterval(() => document.hidden || !connected.value || load(), everyMs);
  const dispose = effect(() => void [events.value, tasks.value, connected.value, load()]);
  return { load, stop: () => ((stopped = true), clearInterval(timer), dispose()) };
}

function useShared<T>(path: string, request: (abort: AbortSignal) => Promise<T>, everyMs = RESOURCE_MS): Reply<T> {
  if (!resources.has(path)) resources.set(path, { reply: signal(undefined), users: 0 });
  const resource = resources.get(path)!;
  useEffect(() => {
    if (resource.users++ === 0)
      resource.watcher = watch(() => request(AbortSignal.timeout(GIVE_UP_MS)), resource.reply, everyMs);
    return () => {
      if (--resource.users > 0) return;
      resource.watcher!.stop();
      resource.reply.value = undefined;
    };
  }, [path]);
  return resource.reply.value as Reply<T>;
}

/** Reads a path and keeps it current. Components that show the same path share its requests. */
export const useResource = <T>(path: string, everyMs?: number): Reply<T> =>
  useShared(path, (abort) => get<T>(path, abort), everyMs);

/** The same for a list, which is empty for a user who may not see it. */
export const useList = <T>(path: string): Reply<T[]> => useShared(path, (abort) => ifAllowed<T[]>(path, [], abort));

/** Reads a resource or a list again, after a change that has no event. */
export const reload = (path: string) => void resources.get(path)?.watcher?.load();

/**
 * Sends a request, and again when `inputs` change. Returns its answer or its error; undefined until there is one, or if
 * `request` sends none.
 */
export function useResponse<T>(request: () => Promise<T> | undefined, inputs: unknown[]): Reply<T> {
  const [reply, setReply] = useState<T | Problem>();
  useEffect(() => {
    let stale = false;
    const show = (value: T | Problem) => stale || setReply(value);
    setReply(undefined);
    request()?.then(show, show);
    return () => void (stale = true);
  }, inputs);
  return reply;
}

/** Handles several successive events with one refresh. */
function hear(message: MessageEvent) {
  heard = message.lastEventId;
  news.push(JSON.parse(message.data));
  if (waiting) return;
  waiting = true;
  setTimeout(
    () => {
      waiting = false;
      refresh();
    },
    Math.max(QUIET_MS, domains.value.length * QUIET_MS_PER_DOMAIN),
  );
}

/**
 * A browser has six connections per server for all its windows together, and an event stream occupies one of them. So
 * hidden pages, and consoles in their own windows, have no stream.
 */
function listen() {
  const wanted = !!session.value && !document.hidden && !location.hash.startsWith("#/window/");
  // After an error of the server, the browser does not connect again by itself.
  if (wanted === (!!source && source.readyState !== source.CLOSED)) return;
  source?.close();
  source = undefined;
  if (!wanted) return;
  source = stream(heard);
  source.onmessage = hear;
  // The stored events follow at once, and are shown by the refresh that they cause.
  source.onopen = () =>
    setTimeout(async () => {
      await (reading ?? (news.length > 0 && refresh()));
      eventsRead.value = true;
    }, 2 * QUIET_MS);
  source.onerror = () => {
    eventsRead.value ??= new Problem(0, "The server sends no events.");
    refresh(false);
  };
  source.addEventListener("end", (event) => {
    ended.value = JSON.parse((event as MessageEvent).data).detail;
    refresh();
  });
}

document.addEventListener("visibilitychange", listen);

function leave() {
  clearInterval(timer);
  events.value = [];
  eventsRead.value = undefined;
  news = [];
  heard = "";
  verified = { at: 0, took_ms: 0 };
  session.value = null;
  enrolling.value = false;
  listen();
}

/** Continues an existing session, if there is one. */
export async function begin() {
  try {
    if ((await readMe()).must_enroll) {
      enrolling.value = true;
      return;
    }
    const status = await ifAllowed<Status>("cluster", {
      cluster_name: "Gantry",
      host: "",
      quorate: true,
    });
    await refresh();
    if (!me.value) throw new Error("the user is not known");
    session.value = status;
    enrolling.value = false;
  } catch {
    session.value = null;
    enrolling.value = false;
    return;
  }
  listen();
  timer = window.setInterval(() => document.hidden || refresh(false).then(listen), LOADS_MS);
}

export async function login(credentials: object) {
  await post("login", credentials);
  ended.value = "";
  await begin();
}

export async function logout() {
  await post("logout");
  ended.value = "";
  leave();
}
