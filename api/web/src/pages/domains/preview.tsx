// A small picture of a domain's display. It is a screenshot, not a VNC client, so it disturbs no open display.
import { useEffect, useRef, useState } from "preact/hooks";
import { pageOf, pathOf, post, postForFile } from "../../api/api";
import { may } from "../../api/rights";
import type { DomainInFull } from "../../api/types";
import { DialogButton } from "../../components/form";
import { loaded, Loading, type Reply } from "../../components/loading";
import { command } from "./actions";

const REFRESH_MS = 10_000;
const WIDTH_PX = 720;

/** The spec includes the changes that wait for the next start. */
export const hasDisplay = ({ spec, pending, vnc }: DomainInFull) =>
  pending.displays ? !!vnc : !!spec.displays?.some((one) => one.vnc);

export function NoDisplay({ domain: { name, pending } }: { domain: DomainInFull }) {
  const comes = !!pending.displays?.length;
  return (
    <div class="no-picture">
      <p>{comes ? `${name} gets its display at its next start.` : `${name} has no display, only a serial console.`}</p>
      <div class="actions">
        <a class="button" href={pageOf(name, "console")}>
          Open serial console
        </a>
        <DialogButton
          offered={!comes && may("change", { domain: name })}
          label="Add"
          opener="Add display"
          title={`Add a display to ${name}`}
          text={() => "The domain gets it at its next start."}
          command={() => command("edit", name, "vnc=1")}
          run={() => post(pathOf("domains", name), { spec: { displays: [{ vnc: true }] } }, "PATCH")}
        />
      </div>
    </div>
  );
}

function Screenshot({ name }: { name: string }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const [drawn, setDrawn] = useState<Reply<true>>();
  useEffect(() => {
    let timer = 0;
    async function draw() {
      const picture = await createImageBitmap(await postForFile(pathOf("domains", name, "screenshot")));
      const scale = Math.min(1, WIDTH_PX / Math.max(picture.width, picture.height));
      const [width, height] = [picture.width * scale, picture.height * scale];
      if (canvas.current)
        Object.assign(canvas.current, { width, height }).getContext("2d")!.drawImage(picture, 0, 0, width, height);
      picture.close();
      setDrawn(true);
    }
    async function repeat(first = false) {
      if (first || !document.hidden) await draw().catch(setDrawn);
      if (canvas.current) timer = window.setTimeout(repeat, REFRESH_MS);
    }
    repeat(true);
    return () => clearTimeout(timer);
  }, []);
  return (
    <>
      <a class="screenshot" href={pageOf(name, "display")} hidden={!loaded(drawn)}>
        <canvas ref={canvas} aria-hidden="true" />
        <span class="button">Open display</span>
      </a>
      {!loaded(drawn) && (
        <div class="no-picture">
          <Loading reply={drawn} />
        </div>
      )}
    </>
  );
}

export function Preview({ domain }: { domain: DomainInFull }) {
  return (
    <section class="domain-preview" aria-label="Preview">
      {!hasDisplay(domain) ? (
        <NoDisplay domain={domain} />
      ) : ["running", "paused"].includes(domain.state) ? (
        <Screenshot key={domain.host} name={domain.name} />
      ) : (
        <p class="no-picture">Its display appears here while it runs.</p>
      )}
    </section>
  );
}
