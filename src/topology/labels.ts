/** Spaces around the value of a label mean nothing. Earlier releases have stored them, so readers drop them too. */

type Labels = Readonly<Record<string, string>>;

export function trimmedLabels(labels: Labels): Labels {
  return Object.fromEntries(Object.entries(labels).map(([name, value]) => [name, value.trim()]));
}
