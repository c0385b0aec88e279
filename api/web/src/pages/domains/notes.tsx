// The notes of a domain, and its protection against deletion.
import { command } from "./actions";
import { pathOf, post } from "../../api/api";
import { DialogButton } from "../../components/form";
import { may } from "../../api/rights";
import type { Domain, Spec } from "../../api/types";

const change = (domain: Domain, spec: Partial<Spec>) => post(pathOf("domains", domain.name), { spec }, "PATCH");

export function Notes({ domain }: { domain: Domain }) {
  if (!domain.spec) return null;
  const { notes = "", protected: on } = domain.spec;
  const offered = may("change", { domain: domain.name });
  if (!offered && !notes && !on) return null;
  return (
    <section class="panel" aria-label="Notes">
      <header class="title">
        <h2>Notes</h2>
        {on && <span class="state good">protected against deletion</span>}
        <div class="actions">
          <DialogButton
            offered={offered}
            label="Save"
            opener="Write notes"
            title={`Notes of ${domain.name}`}
            fields={[
              {
                name: "notes",
                label: "Everybody who may see the domain can read them",
                type: "lines",
                initial: notes,
                optional: true,
              },
            ]}
            command={(values) => command("notes", domain.name, values.notes!)}
            run={(values) => change(domain, { notes: values.notes })}
          />
          <DialogButton
            offered={offered}
            label={on ? "Unprotect" : "Protect"}
            title={`${on ? "Unprotect" : "Protect"} ${domain.name}`}
            text={() =>
              on
                ? "The domain and its volumes can be deleted again."
                : "Nobody can delete the domain or its volumes, or detach its disks, until it is unprotected."
            }
            command={() => command("protect", domain.name, on ? "off" : "on")}
            run={() => change(domain, { protected: !on })}
          />
        </div>
      </header>
      {notes && <p class="lines">{notes}</p>}
    </section>
  );
}
