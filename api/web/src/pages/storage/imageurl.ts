// The fields for the URL of an image, and what is sent and shown for them.
import { option } from "../domains/actions";
import type { Field, Values } from "../../components/form";
import { volumeOfFile } from "../domains/newdomain";

export const urlField: Field = {
  name: "url",
  label: "URL; the file may be compressed",
  pattern: "https?://.+",
  example: "https://",
};
export const checksumField: Field = {
  name: "checksum",
  label: "SHA-256 or SHA-512 of the file (optional)",
  optional: true,
};

const checksumKind = (sum: string) => (sum.trim().length > 64 ? "sha512" : "sha256");

export const urlOf = ({ url = "", checksum = "" }: Values) => ({
  url: url.trim(),
  [checksumKind(checksum)]: checksum.trim(),
});

/** Commands are shown and kept, so they get no credentials. */
const publicUrl = (url: string) =>
  url
    .trim()
    .replace(/\/\/.*@/, "//")
    .replace(/[?#].*/, "");

export const urlArguments = ({ url = "", checksum = "" }: Values) => [
  publicUrl(url) || "URL",
  ...option(checksumKind(checksum), checksum.trim()),
];

export const volumeOfUrl = (url: string) =>
  volumeOfFile(publicUrl(url).replace(/^.*\/|(\.(ova|tar|xz|gz|zst|bz2|zip))+$/g, ""));
