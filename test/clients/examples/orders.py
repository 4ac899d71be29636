"""Sends each input line to a queue, and prints the messages of that queue. Arguments: HOST:PORT,... QUEUE"""

import queue
import sys
import threading
import time
import uuid

import stomp

Frame = stomp.utils.Frame
Nodes = list[tuple[str, int]]
CONNECTION_ERRORS = (OSError, stomp.exception.StompException)


class Session(stomp.ConnectionListener):
    """One connection to the master, which is the only node that accepts connections."""

    def __init__(self, nodes: Nodes) -> None:
        self.frames: queue.Queue[Frame | None] = queue.Queue()
        self.conn = stomp.Connection12(nodes, timeout=5, heartbeats=(2000, 2000), auto_content_length=False)
        self.conn.set_listener("session", self)
        self.conn.connect(wait=True)

    def on_message(self, frame: Frame) -> None:
        self.frames.put(frame)

    on_receipt = on_error = on_message

    def on_disconnected(self) -> None:
        self.frames.put(None)

    def next_frame(self) -> Frame:
        frame = self.frames.get()
        if frame is None:
            raise ConnectionError("connection lost")
        if frame.cmd == "ERROR":
            raise RuntimeError(frame.headers["message"])
        return frame


def back_off(error: Exception) -> None:
    print(f"reconnecting after {error!r}", file=sys.stderr)
    time.sleep(0.2)


def receive(nodes: Nodes, destination: str) -> None:
    while True:
        try:
            session = Session(nodes)
            session.conn.subscribe(destination, id="1", ack="client-individual")
            while True:
                message = session.next_frame()
                print(f"received {message.body}\n", end="", flush=True)  # one write, because two threads print
                session.conn.ack(message.headers["ack"])
        except CONNECTION_ERRORS as error:
            back_off(error)


def send(nodes: Nodes, destination: str) -> None:
    session = None
    for line in sys.stdin:
        body = line.rstrip("\n")
        # Every attempt has the same duplicate-id, so the broker stores the message once.
        headers = {"persistent": "true", "duplicate-id": str(uuid.uuid4()), "receipt": "1"}
        while True:
            try:
                session = session or Session(nodes)
                session.conn.send(destination, body, headers=headers)
                session.next_frame()  # the receipt
                break
            except CONNECTION_ERRORS as error:
                session = None
                back_off(error)
        print(f"sent {body}\n", end="", flush=True)


if __name__ == "__main__":
    addresses = [address.rsplit(":", 1) for address in sys.argv[1].split(",")]
    nodes = [(host, int(port)) for host, port in addresses]
    destination = f"/queue/{sys.argv[2]}"
    threading.Thread(target=receive, args=(nodes, destination), daemon=True).start()
    send(nodes, destination)
