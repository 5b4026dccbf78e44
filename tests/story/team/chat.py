"""A mock of Telegram, and the scenes that judge its messages."""

import html
import http.server
import json
import re
import threading
import time
from dataclasses import dataclass, field

MIN_NAMED = 0.8


@dataclass
class Part:
    """One alert in a message or an edit, below the message's heading."""

    at: float
    is_edit: bool
    text: str
    link: str

    def causes(self):
        return re.findall("Likely cause: (.*)", self.text)


parts: list[Part] = []
transcript: list[str] = []


@dataclass
class Scene:
    name: str
    # Its messages are those with all of these texts.
    about: tuple[str, ...]
    # The most messages that it may send: by default, one that fires and one that ends. With 0, it
    # must stay quiet.
    most: int = 2
    # The start of the seeded cause. Any other cause is wrong.
    cause: str = ""
    # Each of these patterns must be in one of its messages.
    says: tuple[str, ...] = ()
    began: float = field(default_factory=time.time)
    ended: float = float("inf")
    faults: list[str] = field(default_factory=list)

    def parts(self):
        during = (part for part in parts if self.began <= part.at <= self.ended)
        return [part for part in during if all(text in part.text for text in self.about)]

    def causes(self):
        return [cause for part in self.parts() for cause in part.causes()]

    def unsaid(self):
        return [text for text in self.says if not any(re.search(text, part.text) for part in self.parts())]

    def wait(self, seconds=90):
        deadline = time.time() + seconds
        while time.time() < deadline:
            if self.parts() and not self.unsaid() and (self.causes() or not self.cause):
                break
            time.sleep(0.2)

    def expect(self, holds, fault):
        if not holds:
            self.faults.append(fault)

    def judge(self):
        """Returns the times of the scene's messages, and notes what is wrong with them."""
        times = sorted({part.at for part in self.parts() if not part.is_edit})
        self.expect(times or not self.most, "not told")
        self.expect(len(times) <= self.most, "too many messages")
        self.expect(all(self.cause and cause.startswith(self.cause) for cause in self.causes()), "wrong cause")
        self.faults += [f"lacks {text!r}" for text in self.unsaid()]
        return times


scenes: list[Scene] = []


def scene(name, *about, **expected):
    new = Scene(name, about, **expected)
    scenes.append(new)
    return new


class Telegram(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        text = html.unescape(re.sub("<[^>]*>", "", body["text"]))
        now, is_edit = time.time(), not self.path.endswith("sendMessage")
        link = body["reply_markup"]["inline_keyboard"][0][0]["url"]
        heading, _, alerts = text.partition("\n")
        for number, alert in enumerate(alerts.split("\n\n")):
            parts.append(Part(now, is_edit, f"{heading}\n{alert}", "" if number else link))
        transcript.append(f"===== {time.strftime('%X')}{' (edit)' if is_edit else ''}\n{text}\n")

        answer = json.dumps({"ok": True, "result": {"message_id": len(transcript), "chat": {"id": 7}}})
        self.send_response(200)
        self.send_header("content-length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer.encode())

    def log_message(self, *_):
        pass


def listen():
    """Starts the mock, and returns its URL."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Telegram)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def report():
    """Prints the table, and returns whether the day went right."""
    print(f"{'scene':<52}{'messages':>9}{'delay':>9}  {'cause':<34}result")
    for one in scenes:
        times = one.judge()
        delay = f"{times[0] - one.began:.1f} s" if times else ""
        causes = "; ".join(sorted({re.split("[:,]", cause)[0] for cause in one.causes()}))
        causes = causes or ("(not named)" if one.cause else "")
        result = f"WRONG: {', '.join(one.faults)}" if one.faults else "right"
        print(f"{one.name:<52}{len(times):>9}{delay:>9}  {causes:<34}{result}")

    seeded = [one for one in scenes if one.cause]
    named = [one for one in seeded if any(cause.startswith(one.cause) for cause in one.causes())]
    true = tuple(one.cause for one in seeded)
    wrong = {cause for part in parts for cause in part.causes() if not cause.startswith(true)}
    print(f"\n{len(named)} of {len(seeded)} seeded causes are named. Other causes in any message: {sorted(wrong)}")

    # One fault may raise two alerts, such as an error and its failed requests.
    claimed = {id(part) for one in scenes for part in one.parts()}
    others = (part for part in parts if id(part) not in claimed and not part.is_edit and "FIRING" in part.text)
    print("Alerts outside the scenes:")
    for part in others:
        print(" ", " | ".join(part.text.split("\n")[:3]))
    return not wrong and len(named) >= MIN_NAMED * len(seeded) and not any(one.faults for one in scenes)
