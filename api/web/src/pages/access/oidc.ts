// A login at the OpenID provider: the browser leaves for it, and comes back to this page with a code.
import { post } from "../../api/api";
import { login } from "../../api/store";

interface Offer {
  label: string;
  url: string;
  state: string;
  ticket: string;
}

const KEPT = "oidc";
const redirect_uri = location.origin + location.pathname;

/** Returns "" if the cluster has no provider. The provider itself is not asked. */
export const providerLabel = async () => (await post<Offer>("login", { oidc: {} })).label;

export async function leaveForProvider() {
  const { url, state, ticket } = await post<Offer>("login", { oidc: { redirect_uri } });
  sessionStorage.setItem(KEPT, JSON.stringify({ state, ticket, page: location.hash }));
  location.assign(url);
}

/** Completes the login if the provider has sent the browser here. */
export async function returnFromProvider() {
  const query = new URLSearchParams(location.search);
  if (!query.has("state")) return;
  const kept = JSON.parse(sessionStorage.getItem(KEPT) ?? "{}");
  sessionStorage.removeItem(KEPT);
  history.replaceState(null, "", redirect_uri);
  if (query.get("state") !== kept.state) throw new Error("This login did not begin in this tab: log in again.");
  if (!query.get("code"))
    throw new Error(`The provider has refused the login: ${query.get("error_description") ?? query.get("error")}`);
  location.hash = kept.page;
  await login({ oidc: { redirect_uri, ticket: kept.ticket, code: query.get("code") } });
}
