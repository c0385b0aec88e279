// Uploads a file into a pool, and downloads a volume (docs/admin/api.md).
import { addressOf, get, pathOf, post, Problem, putPart } from "./api";
import { reload } from "./store";
import type { Task, Transfer } from "./types";

const PART_BYTES = 4 << 20;
const PAUSE_MS = 1000;
/** An upload that makes no progress for this long stops. It continues when the same file is chosen again. */
const GIVE_UP_MS = 120_000;

const pause = () => new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
const mayPass = (error: unknown) => error instanceof Problem && [0, 503, 504].includes(error.status);

export const dataOf = (transfer: Transfer) => pathOf("transfers", transfer.id, "data");

export const deleteTransfer = (transfer: Transfer) =>
  post(pathOf("transfers", transfer.id), {}, "DELETE").finally(() => reload("transfers"));

/** Repeats a request while the server does not answer. */
async function patiently<T>(request: () => Promise<T>, abort?: AbortSignal): Promise<T> {
  for (const began = Date.now(); ; await pause()) {
    try {
      return await request();
    } catch (error) {
      abort?.throwIfAborted();
      if (!mayPass(error) || Date.now() - began > GIVE_UP_MS) throw error;
    }
  }
}

/** Returns the task when it has ended, with whatever result. */
export async function endOfTask(id: number): Promise<Task> {
  for (; ; await pause()) {
    const task = await patiently(() => get<Task>(`tasks/${id}`));
    if (task.state !== "running") return task;
  }
}

/** Throws the reason if the task fails. */
export async function waitFor(id: number) {
  const task = await endOfTask(id);
  if (task.state !== "done") throw new Problem(500, task.reason);
}

/** The server ignores what it has already, so a part can be sent again. */
async function sendPart(file: File, transfer: Transfer, abort: AbortSignal): Promise<Transfer> {
  const part = file.slice(transfer.done_bytes, transfer.done_bytes + PART_BYTES);
  try {
    return await putPart<Transfer>(dataOf(transfer), part, transfer.done_bytes, abort);
  } catch (error) {
    if (!mayPass(error) || abort.aborted) throw error;
    // A browser does not show the answer to a request that was refused before its end.
    const { reason } = await get<Transfer>(pathOf("transfers", transfer.id));
    throw reason ? new Problem(500, reason) : error;
  }
}

const beginUpload = (file: File, fields: object) =>
  post<Transfer>("uploads", { ...fields, size_bytes: file.size, modified_ms: file.lastModified });

/** `abort` deletes the upload. */
async function sendRest(file: File, now: Transfer, show: (now: Transfer) => void, abort: AbortSignal) {
  try {
    for (show(now); now.done_bytes < file.size; show(now))
      now = await patiently(() => sendPart(file, now, abort), abort);
  } catch (error) {
    if (!abort.aborted) throw error;
    await deleteTransfer(now);
    throw new Error("The upload is cancelled.");
  }
}

/** Returns the ID for POST /imports. A file that the host still has is not sent again. */
export async function uploadForImport(
  file: File,
  pool: string,
  show: (now: Transfer) => void,
  abort = new AbortController().signal,
) {
  const transfer = await beginUpload(file, { pool, name: file.name, for_import: true });
  await sendRest(file, transfer, show, abort);
  return transfer.id;
}

export interface UploadOptions {
  pool: string;
  name: string;
  format: string;
  sha256: string;
}

/** Begins or continues the upload of this file, and waits until the volume exists. `abort` deletes the upload. */
export async function upload(file: File, options: UploadOptions, show: (now: Transfer) => void, abort: AbortSignal) {
  const { format, ...volume } = options;
  const now = await beginUpload(file, volume);
  try {
    await sendRest(file, now, show, abort);
    show({ ...now, state: "importing" });
    await waitFor(now.task || (await post<{ task: number }>(pathOf("transfers", now.id, "finish"), { format })).task);
  } finally {
    reload("transfers");
  }
}

/** Exports the volumes, and lets the browser save their files. All begin at once: they are of the same moment. */
export async function download(volumes: { pool: string; name: string }[], format: string) {
  const exports = [];
  for (const { pool, name } of volumes)
    exports.push(await post<Transfer>(pathOf("volumes", pool, name, "export"), { format }));
  for (const transfer of exports) await saveExport(transfer);
}

export const downloadOva = async (domain: string) => saveExport(await post(pathOf("domains", domain, "export")));

async function saveExport(transfer: Transfer) {
  await waitFor(transfer.task);
  const link = document.createElement("a");
  link.href = addressOf(dataOf(transfer));
  link.download = transfer.file;
  link.click();
}
