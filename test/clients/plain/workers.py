"""Runs a STOMP worker and an MQTT device with default settings; see ../README.md for the arguments and the output."""
import itertools
import logging
import os
import sys
import threading
import time

import paho.mqtt.client as mqtt
import stomp

Nodes = list[tuple[str, int]]
RETRY_SECONDS = 1

logging.disable(logging.ERROR)  # the libraries log every refused connection
output = threading.Lock()


def say(name: str, event: str, value: object = "") -> None:
    with output:
        print(name, event, value, flush=True)


def process(name: str, key: str) -> None:
    """While the database is down, it hangs until the process is killed."""
    if "DATABASE_DOWN" in os.environ:
        say(name, "hangs")
        threading.Event().wait()
    say(name, "got", key)


class Worker(stomp.ConnectionListener):
    """Acknowledges each message after it has processed it. It lives as long as one connection."""

    def __init__(self, name: str, node: tuple[str, int]) -> None:
        self.name = name
        self.lost = threading.Event()
        self.conn = stomp.Connection12([node], reconnect_attempts_max=1)
        self.conn.set_listener("", self)

    def work(self) -> None:
        self.conn.connect(wait=True)
        kind = "topic" if self.name.endswith("topic") else "queue"
        self.conn.subscribe(f"/{kind}/{self.name}", id="1", ack="client-individual")
        say(self.name, "ready")
        self.lost.wait()
        say(self.name, "exception", "disconnected")

    def on_message(self, frame: stomp.utils.Frame) -> None:
        process(self.name, frame.body)
        try:
            self.conn.ack(frame.headers["ack"])
        except (OSError, stomp.exception.StompException):
            self.lost.set()

    def on_disconnected(self) -> None:
        self.lost.set()


def run_worker(name: str, nodes: Nodes) -> None:
    while True:
        for node in nodes:
            try:
                Worker(name, node).work()
            except (OSError, stomp.exception.StompException):
                continue  # the node does not accept clients
        time.sleep(RETRY_SECONDS)


def run_device(name: str, nodes: Nodes) -> None:
    """Subscribes with QoS 1 in a persistent session."""
    client = mqtt.Client(name, clean_session=False)
    client.on_connect = lambda *_: client.subscribe(name, 1)
    client.on_subscribe = lambda *_: say(name, "ready")
    client.on_message = lambda _client, _data, message: process(name, message.payload.decode())
    for node in itertools.cycle(nodes):
        try:
            client.connect(*node)
        except OSError:
            time.sleep(RETRY_SECONDS / len(nodes))
            continue
        accepted = False
        while (code := client.loop()) == mqtt.MQTT_ERR_SUCCESS:
            accepted = accepted or client.is_connected()
        if accepted:
            say(name, "exception", mqtt.error_string(code))
        time.sleep(RETRY_SECONDS / len(nodes))


for application, addresses in zip(sys.argv[1::2], sys.argv[2::2], strict=True):
    parsed = [(host, int(port)) for host, port in (address.split(":") for address in addresses.split(","))]
    threading.Thread(target=run_device if application == "mqtt" else run_worker, args=(application, parsed)).start()
