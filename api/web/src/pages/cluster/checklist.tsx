// The steps that set a cluster up. The cluster says which are done (lib/view/overview.h).
import { useState } from "preact/hooks";
import type { OverviewStep } from "../../api/types";
import { lazy } from "../../components/lazy";

const StepButton = lazy(() => import("../../frame/remedies"), "StepButton", { optional: true });

const KEY = "checklist";

/** It begins open in a cluster without domains, and then stays as the user leaves it in this browser. */
export function Checklist({ steps, empty }: { steps: OverviewStep[]; empty: boolean }) {
  const [open, setOpen] = useState(() => empty || localStorage.getItem(KEY) === "true");
  const left = steps.filter((step) => !step.done);
  // A site with one network cannot add a link.
  const next = left.find((step) => step.id !== "link");
  const remember = (now: boolean) => (setOpen(now), localStorage.setItem(KEY, String(now)));
  if (left.length === 0) return null;
  return (
    <details class="panel checklist" open={open} onToggle={(event) => remember(event.currentTarget.open)}>
      <summary>
        <h2>Set up the cluster</h2>{" "}
        <span class="muted">
          {steps.length - left.length} of {steps.length} steps done
        </span>
      </summary>
      <ol>
        {steps.map((step, i) => (
          <li key={step.id} data-setup={step.id} class={step.done ? "done" : ""} data-command={step.command}>
            <span class="mark" role="img" aria-label={step.done ? "Done" : "To do"}>
              {step.done ? "✓" : i + 1}
            </span>
            <p>
              <b>{step.title}</b> {!step.done && <span class="muted">{step.text}</span>}
            </p>
            {open && !step.done && <StepButton id={step.id} kind={step === next ? "primary" : undefined} />}
          </li>
        ))}
      </ol>
    </details>
  );
}
