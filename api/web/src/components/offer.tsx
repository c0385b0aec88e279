// Something that the user can do, apart from where it is shown: as a button, beside a problem, or in the search.
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { ActionDialog, type DialogButtonProps } from "./form";
import { Button } from "./parts";

export interface Offer {
  /** Ends with dots if a dialog follows. */
  label: string;
  /** As for a Button. */
  offered?: boolean;
  command?: string;
  take: () => void;
}

type Opened = (onClose: () => void) => ComponentChildren;

/** The frame shows this dialog, so that it outlasts the problem or the search result that has opened it. */
export const opened = signal<Opened | undefined>(undefined);

export function OpenedDialog() {
  const dialog = opened.value;
  const close = () => void (opened.value === dialog && (opened.value = undefined));
  return dialog ? <div key={dialog}>{dialog(close)}</div> : null;
}

export const isOffered = (offer?: Offer): offer is Offer => !!offer && offer.offered !== false;

export const dialogOffer = (label: string, offered: boolean | undefined, dialog: Opened): Offer => ({
  label: `${label}…`,
  offered,
  take: () => (opened.value = dialog),
});

/** The offer to do what a DialogButton with these properties does. */
export const formOffer = (props: DialogButtonProps, label = props.opener ?? props.label): Offer =>
  dialogOffer(label, props.offered, (onClose) => <ActionDialog {...props} onClose={onClose} />);

export const linkOffer = (label: string, address: string, offered = true): Offer => ({
  label,
  offered,
  take: () => {
    opened.value = undefined; // the address may be the present one
    location.hash = address;
  },
});

export function OfferButton({ offer, kind }: { offer?: Offer; kind?: "primary" | "plain" }) {
  return isOffered(offer) ? (
    <Button kind={kind} command={offer.command} onClick={offer.take}>
      {offer.label}
    </Button>
  ) : null;
}
