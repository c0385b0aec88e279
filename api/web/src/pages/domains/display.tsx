// A domain's display, with noVNC.
import type RFB from "@novnc/novnc";
import { useEffect, useRef, useState } from "preact/hooks";
import { socketUrl } from "../../api/api";
import { Button, OwnWindow, State } from "../../components/parts";
import { Remote } from "./remote";
import { SendText } from "./sendtext";
import { NotLoaded } from "../../components/lazy";

const AGAIN_MS = 2000;
const RETURN = 0xff0d;

/** Returns the X11 keysym of a character. */
function keysym(character: string): number {
  const code = character.codePointAt(0)!;
  return character === "\n" ? RETURN : code < 0x100 ? code : 0x1000000 + code;
}

function connect(place: HTMLElement, domain: string, notify: (open: boolean) => void) {
  let rfb: RFB | undefined;
  let gone = false;
  let timer = 0;
  async function open() {
    const { default: Rfb } = await import("@novnc/novnc");
    if (gone) return;
    rfb = new Rfb(place, socketUrl(domain, "vnc"));
    rfb.scaleViewport = true;
    rfb.background = "transparent";
    rfb.addEventListener("connect", () => notify(true));
    rfb.addEventListener("disconnect", () => {
      notify(false);
      if (!gone) timer = window.setTimeout(open, AGAIN_MS);
    });
    rfb.addEventListener("credentialsrequired", () => {
      const password = prompt(`VNC password of ${domain}`);
      if (password === null) rfb?.disconnect();
      else rfb?.sendCredentials({ password });
    });
  }
  return {
    started: open(),
    current: () => rfb,
    end() {
      gone = true;
      clearTimeout(timer);
      rfb?.disconnect();
    },
  };
}

export function Display({ domain }: { domain: string }) {
  const place = useRef<HTMLDivElement>(null);
  const viewer = useRef<ReturnType<typeof connect> | undefined>(undefined);
  const [open, setOpen] = useState(false);
  const [missing, setMissing] = useState(false);
  useEffect(() => {
    viewer.current = connect(place.current!, domain, setOpen);
    viewer.current.started.catch(() => setMissing(true));
    return () => viewer.current?.end();
  }, [domain]);
  const type = (text: string) =>
    [...text].forEach((character) => viewer.current?.current()?.sendKey(keysym(character), null));
  if (missing) return <NotLoaded />;
  return (
    <Remote label={`Display of ${domain}`}>
      <div class="actions">
        <State state={open ? "connected" : "waiting"} />
        <Button onClick={() => viewer.current?.current()?.sendCtrlAltDel()}>Ctrl-Alt-Del</Button>
        <SendText send={type} />
        <Button onClick={() => place.current?.requestFullscreen()}>Full screen</Button>
        <OwnWindow domain={domain} what="display" />
      </div>
      <div ref={place} class="display" />
    </Remote>
  );
}
