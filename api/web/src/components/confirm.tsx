// Asks the user when the cluster wants a loss of data confirmed. api.ts then repeats the request with `force`.
import { useEffect } from "preact/hooks";
import { confirmations } from "../api/api";
import { Button, Dialog } from "./parts";

const declineAll = () => confirmations.value.forEach(({ reply }) => reply(false));

export function Confirmation() {
  useEffect(() => {
    addEventListener("hashchange", declineAll);
    return () => {
      removeEventListener("hashchange", declineAll);
      declineAll();
    };
  }, []);
  const [first] = confirmations.value;
  if (!first) return null;
  return (
    <Dialog key={first} title="Confirm the loss of data" onClose={() => first.reply(false)}>
      <p class="refused" role="alert" data-confirmation>
        {first.message}
      </p>
      <footer>
        <Button onClick={() => first.reply(false)}>Cancel</Button>
        <Button kind="danger" onClick={() => first.reply(true)}>
          Yes, accept the loss
        </Button>
      </footer>
    </Dialog>
  );
}
