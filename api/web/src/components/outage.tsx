// Says that the page has lost its host, and continues with another one.
import { useEffect, useState } from "preact/hooks";
import { clock } from "./format";
import { otherConsoles } from "../api/otherhosts";
import { Button } from "./parts";
import { repliedAt, hosts, session } from "../api/store";

/** Longer than a restart of gantry-httpd or clusterd takes. */
const LEAVE_S = 15;

export function Outage() {
  const own = session.value!.host;
  const others = otherConsoles(location.href, own, hosts.value);
  const next = others.find((other) => other.alike);
  const [left, setLeft] = useState<number | null>(LEAVE_S);
  const counts = next && left !== null && navigator.onLine;
  useEffect(() => {
    if (!counts) return;
    const timer = setTimeout(() => (left > 1 ? setLeft(left - 1) : location.assign(next.url)), 1000);
    return () => clearTimeout(timer);
  }, [counts, left]);
  return (
    <div class="outage">
      <p role="alert">
        <b>
          No connection to {own || location.hostname} since {clock(repliedAt())}.
        </b>{" "}
        This page shows the state of that time.
      </p>
      <div class="actions">
        {counts && (
          <>
            <span>
              Continuing on {next.host} in {left} s
            </span>
            <Button onClick={() => setLeft(null)}>Stay here</Button>
          </>
        )}
        {others.slice(0, 4).map((other) => (
          <a class="button" href={other.url}>
            Open {other.host}
          </a>
        ))}
      </div>
    </div>
  );
}
