// The recent events of one domain or host.
import { events, eventsRead } from "../../api/store";
import { Loaded } from "../../components/loading";
import { EventLines } from "./cluster";

const SHOWN = 12;

/** subject: as in events, such as "host hostA". */
export function History({ subject }: { subject: string }) {
  const history = events.value.filter((event) => event.subject === subject);
  return (
    <section class="panel" aria-label="History">
      <h2>History</h2>
      <EventLines list={history.slice(-SHOWN).reverse()} />
      <Loaded reply={eventsRead.value}>{() => history.length === 0 && <p class="muted">No recent events</p>}</Loaded>
    </section>
  );
}
