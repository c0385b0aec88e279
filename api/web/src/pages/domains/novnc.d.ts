// Types for the parts of noVNC that the console uses; noVNC has none.
declare module "@novnc/novnc" {
  export default class RFB extends EventTarget {
    constructor(place: HTMLElement, url: string);
    scaleViewport: boolean;
    background: string;
    sendCredentials(credentials: { password: string }): void;
    sendKey(keysym: number, code: string | null): void;
    sendCtrlAltDel(): void;
    disconnect(): void;
  }
}
declare module "*.css";
