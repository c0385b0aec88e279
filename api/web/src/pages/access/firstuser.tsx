// Tells the visitor of a new cluster how to create its first user.
import { useEffect, useState } from "preact/hooks";
import { command } from "../domains/actions";
import { get } from "../../api/api";
import { Command } from "../../components/parts";

const POLL_MS = 3000;

export function FirstUser() {
  const [needed, setNeeded] = useState<boolean>(); // undefined: no answer yet
  useEffect(() => {
    const poll = () =>
      get<{ has_users: boolean }>("setup").then(
        ({ has_users }) => setNeeded(!has_users),
        () => {},
      );
    poll();
    const again = needed === false ? 0 : window.setInterval(poll, POLL_MS);
    return () => clearInterval(again);
  }, [needed]);
  if (!needed) return null;
  return (
    <aside class="panel first-user" aria-label="First user">
      <p>This cluster has no user yet. Create the first one as root on any host, then log in here:</p>
      <Command text={command("user", "create", "NAME")} />
      <Command text={command("grant", "NAME", "admin")} />
    </aside>
  );
}
