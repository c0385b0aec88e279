// The fields for cloud-init, in the form for a new domain and in Edit.
import { option, splitList } from "./actions";
import type { Field, Values } from "../../components/form";
import type { CloudInit } from "../../api/types";

const hasAddress = ({ address }: Values) => !!address;

export const keysField: Field = {
  name: "keys",
  label: "SSH public keys, one per line",
  type: "lines",
  rows: 2,
  example: "ssh-ed25519 AAAA… you@laptop",
  hint: "Paste the file ~/.ssh/id_ed25519.pub; ssh-keygen creates it.",
  optional: true,
};

const others: Field[] = [
  { name: "login", label: "User", example: "The image's, such as debian" },
  { name: "hash", label: "Password hash", example: "$6$…", hint: "From openssl passwd -6" },
  { name: "address", label: "Fixed address", example: "By DHCP", hint: "Such as 192.0.2.7/24" },
  { name: "gateway", label: "Gateway", when: hasAddress },
  { name: "dns", label: "DNS servers", when: hasAddress },
  { name: "userdata", label: "User-data", type: "lines", rows: 4, example: "#cloud-config\npackages: [nginx]" },
];

export const moreCloudInitFields = others.map((field): Field => ({ ...field, optional: true }));

/** The API does not show the secrets, so their fields begin empty. */
export const cloudInitValues = (now?: Partial<CloudInit> | null) => ({
  keys: now?.ssh_keys?.join("\n") ?? "",
  login: now?.user ?? "",
  hash: "",
  address: now?.address ?? "",
  gateway: now?.gateway ?? "",
  dns: now?.dns?.join(" ") ?? "",
  userdata: "",
});

function cloudInitOf({
  keys = "",
  login = "",
  hash = "",
  address = "",
  gateway = "",
  dns = "",
  userdata = "",
}: Values) {
  const text = userdata.trimStart();
  return {
    ssh_keys: keys
      .split("\n")
      .map((key) => key.trim())
      .filter(Boolean),
    user: login.trim(),
    password_hash: hash.trim(),
    address: address.trim(),
    gateway: address && gateway.trim(),
    dns: splitList(address && dns),
    // cloud-init ignores user-data whose first line does not name its kind.
    user_data: /^(#!|#cloud-|#include|## template|Content-Type:|$)/.test(text) ? text : `#cloud-config\n${text}`,
  };
}

/** Returns only what differs from `was`; undefined if nothing does. */
export function cloudInitChanges(values: Values, was: Values = {}): Partial<CloudInit> | undefined {
  const before: Record<string, unknown> = cloudInitOf(was);
  const changes = Object.entries(cloudInitOf(values)).filter(([key, value]) => String(value) !== String(before[key]));
  return changes.length ? Object.fromEntries(changes) : undefined;
}

export const hasLogin = ({ keys, hash, userdata }: Values) => [keys, hash, userdata].some((text) => text?.trim());

/** As keys of an xl.cfg, whose strings have the escapes of JSON. */
export function cloudInitSettings(values: Values): string[] {
  const { ssh_keys, user, password_hash, address, gateway, dns, user_data } = cloudInitOf(values);
  const parts = { ssh_key: ssh_keys, user, password: password_hash, ip: address, gateway, dns };
  const items = Object.entries(parts).flatMap(([key, value]) =>
    [value]
      .flat()
      .filter(Boolean)
      .map((one) => `${key}=${one}`),
  );
  return [
    ...(items.length ? [`gantry_cloud_init=${JSON.stringify(items)}`] : []),
    ...(user_data ? [`gantry_user_data=${JSON.stringify(user_data)}`] : []),
  ];
}

/** Commands are shown and kept, so they get no secrets. */
export const shownCloudInitSettings = (values: Values) =>
  cloudInitSettings({ ...values, hash: values.hash ? "HASH" : "", userdata: values.userdata ? "#cloud-config…" : "" });

/** The options of `create`, `clone` and `cloud-init`. The password has none. */
export function cloudInitOptions(values: Values): string[] {
  const { ssh_keys, user, address, gateway, dns, user_data } = cloudInitOf(values);
  const ip = [address, gateway && `gateway=${gateway}`, ...dns.map((server) => `dns=${server}`)];
  return [
    ...option("ssh-key", ssh_keys[0] && "KEYS.pub"),
    ...option("user", user),
    ...option("user-data", user_data && "USER-DATA.yaml"),
    ...option("ip", ip.filter(Boolean).join()),
  ];
}
