// Numbers, sizes and times as people read them.

const whole = new Intl.NumberFormat("en");
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

export const count = (n) => whole.format(n ?? 0);

/** counted(2, "message") is "2 messages". */
export const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;

/** 1,536 is "1.5 KiB". */
export function bytes(n) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${short.format(n)} ${units[i]}`;
}

/** Seconds as "3 d 4 h", with the two greatest units. */
export function duration(seconds) {
  const parts = [["d", 86400], ["h", 3600], ["min", 60], ["s", 1]];
  let rest = Math.max(0, Math.round(seconds));
  const out = [];
  for (const [unit, size] of parts) {
    if (rest >= size && out.length < 2) out.push(`${Math.floor(rest / size)} ${unit}`);
    rest %= size;
  }
  return out.join(" ") || "0 s";
}

/** How long ago a moment was. */
export const age = (time) => (time ? duration((Date.now() - Date.parse(time)) / 1000) : "");

/** A moment in the reader's time zone, without a "T". */
export function moment(time) {
  if (!time) return "";
  const t = new Date(time);
  return new Date(t - t.getTimezoneOffset() * 60000).toISOString().slice(0, 19).replace("T", " ");
}

/** Converts the times in a text of the API to the reader's time zone. */
export const localTimes = (text) =>
  text.replace(/(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)( UTC|Z|[+-]\d\d:\d\d)/g, (_, day, time, zone) => moment(`${day}T${time}${zone.replace(" UTC", "Z")}`));
