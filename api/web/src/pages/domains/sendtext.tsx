import { useState } from "preact/hooks";
import { Button, Dialog } from "../../components/parts";

/** A button that asks for a text and types it into the guest. */
export function SendText({ send }: { send: (text: string) => void }) {
  const [prompting, setPrompting] = useState(false);

  function submit(event: SubmitEvent) {
    event.preventDefault();
    send(String(new FormData(event.target as HTMLFormElement).get("text")).replaceAll("\r\n", "\n"));
    setPrompting(false);
  }

  return (
    <>
      <Button onClick={() => setPrompting(true)}>Send text…</Button>
      {prompting && (
        <Dialog title="Send text" onClose={() => setPrompting(false)}>
          <form onSubmit={submit}>
            <label>
              The text is typed into the guest, including line breaks
              <textarea name="text" rows={6} autofocus />
            </label>
            <footer>
              <Button onClick={() => setPrompting(false)}>Cancel</Button>
              <Button type="submit" kind="primary">
                Send
              </Button>
            </footer>
          </form>
        </Dialog>
      )}
    </>
  );
}
