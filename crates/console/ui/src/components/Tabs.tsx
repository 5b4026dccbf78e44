interface Props {
  label: string;
  current: string;
  tabs: { id: string; title: string; link: string }[];
}

/** Tabs are links, so each has a URL. */
export function Tabs({ label, current, tabs }: Props) {
  return (
    <nav className="tabs" aria-label={label}>
      {tabs.map(({ id, title, link }) => (
        <a key={id} href={link} aria-current={id === current ? 'page' : undefined}>
          {title}
        </a>
      ))}
    </nav>
  );
}
