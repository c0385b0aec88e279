// Formats sizes, durations, times, and the names of disks.
import type { Disk } from "../api/types";

export const MIB = 2 ** 20;
export const GIB = 2 ** 30;

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** 1610612736 -> "1.5 GiB": at most three digits, no trailing zeros. */
export function bytes(n: number): string {
  let unit = 0;
  while (n >= 1000 && unit < UNITS.length - 1) {
    n /= 1024;
    unit++;
  }
  return `${+n.toFixed(n < 10 ? 2 : n < 100 ? 1 : 0)} ${UNITS[unit]}`;
}

/** Of milliseconds: "83 ms", "4.4 s", "12 min", "3 h 20 min", "5 d 2 h". */
export function duration(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 10_000) return `${Math.floor(ms / 100) / 10} s`; // rounded down, as in the sentences of the server
  if (ms < 60_000) return `${Math.floor(ms / 1000)} s`;
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
  return hours % 24 ? `${Math.floor(hours / 24)} d ${hours % 24} h` : `${Math.floor(hours / 24)} d`;
}

/** The time, with the date unless it is today. */
export function clock(ms: number, now = Date.now()): string {
  const time = new Date(ms);
  const day = new Date(now).toDateString() === time.toDateString();
  const hours = time.toLocaleTimeString("en-GB");
  return day ? hours : `${time.toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${hours}`;
}

/** Makes a sentence of a phrase of the server. It must not begin with a name. */
export const sentence = (phrase: string) => `${phrase.charAt(0).toUpperCase()}${phrase.slice(1)}.`;

/** "1 host", "3 hosts". */
export function count(n: number, thing: string): string {
  return `${n.toLocaleString("en-GB").replaceAll(",", "\u202f")} ${thing}${n === 1 ? "" : "s"}`;
}

/** "vms/web1", a path on the host, or "empty" for a drive without a CD-ROM. */
export function diskName(disk: Disk): string {
  return disk.volume ? `${disk.pool}/${disk.volume}` : disk.path || "empty";
}
