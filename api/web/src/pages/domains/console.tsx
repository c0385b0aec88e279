// A domain's serial console, with xterm.js.
import type { Terminal } from "@xterm/xterm";
import { useEffect, useRef, useState } from "preact/hooks";
import { socketUrl } from "../../api/api";
import { Button, OwnWindow, State } from "../../components/parts";
import { Remote } from "./remote";
import { SendText } from "./sendtext";
import { keepStyles, withoutStyles } from "../../components/styles";
import { NotLoaded } from "../../components/lazy";

const AGAIN_MS = 2000;
const TAKEN = 4409; // the server's code for a console that another user has
const COLOURS = {
  background: "#0d1014",
  foreground: "#d7dce2",
  cursor: "#6fc3cc",
  selectionBackground: "#2b4a52",
};

type Connection = "waiting" | "connected" | "watching";

/**
 * Opens a terminal in `place`, until end() of the result. Only one user can type at a console; while that is somebody
 * else, this terminal only shows the output.
 */
async function openTerminal(place: HTMLElement, domain: string, notify: (connection: Connection) => void) {
  const [{ Terminal }, { FitAddon }] = await Promise.all([import("@xterm/xterm"), import("@xterm/addon-fit")]);
  const terminal = new Terminal({
    fontSize: 13,
    fontFamily: "ui-monospace, 'DejaVu Sans Mono', monospace",
    theme: COLOURS,
    documentOverride: withoutStyles(),
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  const dropStyles = keepStyles(place);
  terminal.open(place);
  const observer = new ResizeObserver(() => fit.fit());
  observer.observe(place);

  let socket: WebSocket;
  let timer = 0;
  function connect(refusals = 0) {
    const readOnly = refusals > 1; // the first refusal can be due to a page that is just closing
    let open = false;
    socket = new WebSocket(socketUrl(domain, "console") + (readOnly ? "?read_only=true" : ""));
    socket.binaryType = "arraybuffer";
    socket.onmessage = (event) => {
      if (!open) {
        open = true;
        terminal.reset();
        notify(readOnly ? "watching" : "connected");
      }
      terminal.write(new Uint8Array(event.data));
    };
    socket.onclose = (event) => {
      notify("waiting");
      if (open && event.reason) terminal.write(`\r\n[${event.reason}]\r\n`);
      timer = window.setTimeout(connect, AGAIN_MS, event.code === TAKEN ? refusals + 1 : 0);
    };
  }
  connect();
  const encoder = new TextEncoder();
  terminal.onData((text) => socket.readyState === WebSocket.OPEN && socket.send(encoder.encode(text)));
  terminal.focus();
  return {
    terminal,
    end() {
      socket.onclose = null;
      socket.close();
      clearTimeout(timer);
      observer.disconnect();
      dropStyles();
      terminal.dispose();
    },
  };
}

export function Console({ domain }: { domain: string }) {
  const place = useRef<HTMLDivElement>(null);
  const terminal = useRef<Terminal | undefined>(undefined);
  const [connection, setConnection] = useState<Connection>("waiting");
  const [attempt, setAttempt] = useState(0);
  const [missing, setMissing] = useState(false);
  useEffect(() => {
    let gone = false;
    const opened = openTerminal(place.current!, domain, setConnection).catch(() => void setMissing(true));
    opened.then((it) => (gone ? undefined : (terminal.current = it?.terminal)));
    return () => {
      gone = true;
      opened.then((it) => it?.end());
    };
  }, [domain, attempt]);
  if (missing) return <NotLoaded />;
  return (
    <Remote label={`Serial console of ${domain}`}>
      <div class="actions">
        <State state={connection} />
        {connection === "watching" && (
          <Button title="Another user is using this console" onClick={() => setAttempt(attempt + 1)}>
            Type here
          </Button>
        )}
        {connection !== "watching" && <SendText send={(text) => terminal.current?.input(text)} />}
        <Button onClick={() => place.current?.requestFullscreen()}>Full screen</Button>
        <OwnWindow domain={domain} what="console" />
      </div>
      <div ref={place} class="tty" />
    </Remote>
  );
}
