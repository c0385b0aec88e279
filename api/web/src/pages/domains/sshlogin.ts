// How to log in to a domain that got SSH keys from cloud-init.
import type { Network, Spec } from "../../api/types";
import { quote } from "./actions";

/** Uses only configured addresses: a guest must not choose a part of a command that the user will paste. */
export function sshLogin({ cloud_init, nics: [nic] }: Spec, networks: Network[]) {
  const network = networks.find(({ name }) => name === nic?.bridge);
  const gateway = network?.kind.startsWith("nat:") && network.gateway;
  const address = (cloud_init?.address || nic?.ip)?.split(/[/ ]/)[0];
  const target = `${cloud_init?.user || "USER"}@${address || "ADDRESS"}`;
  const args = [...(gateway ? ["-J", `root@${gateway}`] : []), ...(target.startsWith("-") ? ["--"] : []), target];
  const hints = [
    "It works once the guest has booted.",
    !cloud_init?.user && "USER is that of the image, such as debian or ubuntu.",
    !address && "ADDRESS is from your DHCP server; cloud images print it on the serial console.",
    gateway && `The network is private: the way leads through its gateway, ${gateway}.`,
    network?.kind.startsWith("isolated") && "Only other domains in its isolated network reach it.",
  ];
  return { line: ["ssh", ...args.map(quote)].join(" "), hints: hints.filter(Boolean) };
}
