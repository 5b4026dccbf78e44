// Markdown as React elements. No HTML of a dashboard reaches the page, and no image is loaded.
import { lexer, type MarkedToken, type Token } from 'marked';
import { Fragment, type ReactNode } from 'react';
import { safeUrl } from '~/format/export';

export function Markdown({ text }: { text: string }) {
  return <div className="markdown padded stack">{render(lexer(text))}</div>;
}

function render(tokens: Token[] = []): ReactNode {
  return tokens.map((token, at) => (
    <Fragment key={at}>{renderToken(token as MarkedToken)}</Fragment>
  ));
}

function renderToken(token: MarkedToken): ReactNode {
  switch (token.type) {
    case 'heading':
      return <h3 className={token.depth < 3 ? 'figure' : undefined}>{render(token.tokens)}</h3>;
    case 'paragraph':
    case 'blockquote':
      return <div>{render(token.tokens)}</div>;
    case 'strong':
      return <b>{render(token.tokens)}</b>;
    case 'em':
      return <i>{render(token.tokens)}</i>;
    case 'del':
      return <s>{render(token.tokens)}</s>;
    case 'codespan':
      return <code>{token.text}</code>;
    case 'code':
      return <pre>{token.text}</pre>;
    case 'br':
      return <br />;
    case 'text':
      return token.tokens ? render(token.tokens) : token.text;
    case 'escape':
    case 'image':
      return token.text;
    case 'html':
      return token.text.replace(/<(script|style)\b.*?<\/\1>|<[^>]*>/gis, '');
    case 'link': {
      const url = safeUrl(token.href);
      return url ? (
        <a className="link" href={url} rel="noreferrer">
          {render(token.tokens)}
        </a>
      ) : (
        render(token.tokens)
      );
    }
    case 'list': {
      const List = token.ordered ? 'ol' : 'ul';
      return (
        <List>
          {token.items.map((item, at) => (
            <li key={at}>{render(item.tokens)}</li>
          ))}
        </List>
      );
    }
    case 'table':
      return (
        <table className="table">
          <thead>
            <tr>
              {token.header.map((cell, at) => (
                <th key={at}>{render(cell.tokens)}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {token.rows.map((row, line) => (
              <tr key={line}>
                {row.map((cell, at) => (
                  <td key={at}>{render(cell.tokens)}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      );
    default:
      return null;
  }
}
