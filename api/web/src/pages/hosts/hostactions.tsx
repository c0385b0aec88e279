// What a user can do with a host, as far as its state and the user's rights allow it.
import { pathOf, post } from "../../api/api";
import { may } from "../../api/rights";
import type { Host } from "../../api/types";
import { dialogOffer, formOffer, OfferButton, type Offer } from "../../components/offer";
import { act } from "../../components/parts";
import { command } from "../domains/actions";
import { DrainDialog, setMode } from "./drain";
import { confirmOff, fenceNow, powerOn, setFenceDevice } from "./fencing";

function removal({ name, state }: Host): Offer {
  return formOffer({
    offered: may("cluster") && ["dead", "joining"].includes(state),
    danger: true,
    label: "Remove",
    opener: "Remove from the cluster",
    title: `Remove ${name} from the cluster`,
    text: () => `Do this only if ${name} is gone for good. If you repair it and switch it on, it returns by itself.`,
    command: () => command("host", "delete", name),
    run: () => post(pathOf("hosts", name), {}, "DELETE"),
  });
}

/** The keys are the words by which the search finds the actions, besides their labels. */
export function hostActions(host: Host) {
  const { name } = host;
  const inMode = (...modes: string[]) => may("hosts") && modes.includes(host.mode);
  const toMode = (mode: string, label: string, line: string, offered: boolean): Offer => ({
    label,
    offered,
    command: line,
    take: () => act(`${label}: ${name}`, line, () => setMode(name, mode)),
  });
  const onProbation = host.conditions.some(({ type }) => type === "host_probation");
  return {
    cordon: toMode("cordoned", "Cordon", command("host", "cordon", name), inMode("active")),
    uncordon: toMode("active", "Uncordon", command("host", "uncordon", name), inMode("cordoned")),
    probation: toMode("active", "End probation", command("host", "uncordon", name), inMode("active") && onProbation),
    drain: {
      ...dialogOffer("Maintenance", inMode("active", "cordoned"), (close) => (
        <DrainDialog host={name} onClose={close} />
      )),
      command: command("host", "drain", name),
    },
    return: toMode("active", "End maintenance", command("host", "return", name), inMode("draining", "maintenance")),
    fencing: formOffer(setFenceDevice(host), "Set a fence device"),
    fence: formOffer(fenceNow(host)),
    confirm: formOffer(confirmOff(host)),
    "power-on": formOffer(powerOn(host)),
    delete: removal(host),
  };
}

export function ModeButtons({ host }: { host: Host }) {
  const actions = hostActions(host);
  return (
    <>
      <OfferButton offer={actions.cordon} />
      <OfferButton offer={actions.uncordon} />
      <OfferButton offer={actions.probation} />
      <OfferButton offer={actions.drain} />
      <OfferButton offer={actions.return} kind="primary" />
    </>
  );
}
