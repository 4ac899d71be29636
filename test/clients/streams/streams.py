"""Runs streams with stomp.py, Paho and Proton; see ../README.md for the arguments and the output."""
import itertools
import logging
import os
import queue
import sys
import threading
import time
from collections.abc import Callable

import paho.mqtt.client as mqtt
import stomp
from proton import Connection, Delivery, Event, Message, Url
from proton.handlers import MessagingHandler
from proton.reactor import Backoff, Container, DurableSubscription

Nodes = list[tuple[str, int]]
PACE = int(os.environ.get("PACE_MS", "100")) / 1000

logging.disable(logging.ERROR)  # the libraries log every refused connection
output = threading.Lock()
stopped = threading.Event()


def parse_nodes(addresses: str) -> Nodes:
    return [(host, int(port)) for host, port in (address.split(":") for address in addresses.split(","))]


PRODUCER, CONSUMER = parse_nodes(sys.argv[1]), parse_nodes(sys.argv[2])


def say(name: str, event: str, value: object) -> None:
    with output:
        print(name, event, value, flush=True)


def repeat(name: str, send: Callable[[str], None]) -> None:
    """Calls send, which waits for the confirmation, with each number."""
    number = 0
    while not stopped.is_set():
        number += 1
        send(str(number))
        time.sleep(PACE)
    say(name, "ended", number)


class StompClient(stomp.ConnectionListener):
    """Repeats its latest request, a subscription or an unconfirmed send, on each new connection."""

    def __init__(self, name: str, nodes: Nodes, client_id: str) -> None:
        self.name = name
        self.receipts: queue.Queue[str] = queue.Queue()
        self.pending: Callable[[], None] = lambda: None
        self.lock = threading.RLock()
        self.connected = False
        self.lost = threading.Event()
        threading.Thread(target=self.stay_connected, args=(nodes, client_id), daemon=True).start()

    def stay_connected(self, nodes: Nodes, client_id: str) -> None:
        # example: stomp.py
        while True:  # subscribe and resend in on_connected; set self.lost in on_disconnected
            # The socket's timeout detects a silent node. The library's own check can call on_disconnected twice.
            self.conn = stomp.Connection12(nodes, timeout=3, heartbeats=(10000, 1000), heart_beat_receive_scale=10,
                                           reconnect_attempts_max=-1, reconnect_sleep_max=1)
            self.conn.set_listener("", self)
            try:
                self.conn.connect(headers={"client-id": client_id})
            except (OSError, stomp.exception.StompException):
                pass  # on_disconnected follows
            self.lost.wait()
            self.lost.clear()
            nodes = nodes[1:] + nodes[:1]  # a frozen node still accepts connections
        # end of example

    def attempt(self, call: Callable[[], None]) -> None:
        try:
            call()
        except (OSError, stomp.exception.StompException) as e:
            say(self.name, "lost", repr(e))

    def request(self, receipt: str, call: Callable[[], None]) -> None:
        with self.lock:
            self.pending = call
            if self.connected:
                self.attempt(call)
        while self.receipts.get() != receipt:
            pass

    def on_connected(self, frame: stomp.utils.Frame) -> None:
        with self.lock:
            self.connected = True
            self.attempt(self.pending)

    def on_message(self, frame: stomp.utils.Frame) -> None:
        say(self.name, "got", frame.body)
        self.attempt(lambda: self.conn.ack(frame.headers["ack"]))

    def on_receipt(self, frame: stomp.utils.Frame) -> None:
        self.receipts.put(frame.headers["receipt-id"])

    def on_error(self, frame: stomp.utils.Frame) -> None:
        say(self.name, "failed" if "receipt-id" in frame.headers else "lost", frame.headers.get("message"))

    def on_disconnected(self) -> None:
        with self.lock:
            self.connected = False
        say(self.name, "lost", "disconnected")
        self.lost.set()


def run_stomp(name: str, kind: str) -> None:
    destination = f"/{kind}/{name}"
    durable = {"activemq.subscriptionName": name} if kind == "topic" else {}
    consumer, producer = StompClient(name, CONSUMER, name + "-consumer"), StompClient(name, PRODUCER, name + "-producer")
    consumer.request("0", lambda: consumer.conn.subscribe(destination, id="1", ack="client-individual", headers=durable, receipt="0"))

    def send(body: str) -> None:
        producer.request(body, lambda: producer.conn.send(destination, body, persistent="true", receipt=body))
        producer.pending = lambda: None

    repeat(name, send)


def run_paho(name: str, kind: str, up: str = "", down: str = "") -> None:
    """The consumer subscribes once, so the broker must keep its session."""
    qos = int(kind.removeprefix("qos"))
    answers: queue.Queue[None] = queue.Queue()
    early: set[int] = set()
    last = 0

    def receive(number: int) -> None:
        """Sorts bridged messages, because Mosquitto 2.0.11 sends its backlog out of order."""
        nonlocal last
        early.add(number)
        while early and (not up or min(early) <= last + 1):
            early.remove(number := min(early))
            last = max(last, number)
            say(name, "got", number)

    def connect(nodes: Nodes, client_id: str) -> mqtt.Client:
        # example: Paho
        client = mqtt.Client(client_id, clean_session=False)
        addresses = itertools.cycle(nodes)

        def try_next_node(*_: object) -> None:
            client.connect_async(*next(addresses), keepalive=3)

        client.on_connect_fail = client.on_disconnect = try_next_node
        client.reconnect_delay_set(min_delay=0.1, max_delay=0.2)
        try_next_node()
        # end of example

        def on_disconnect(_client: mqtt.Client, _data: object, code: int) -> None:
            say(name, "lost", mqtt.error_string(code))
            try_next_node()

        connected = threading.Event()
        client.on_connect = lambda *_: connected.set()
        client.on_subscribe = client.on_publish = lambda *_: answers.put(None)
        client.on_message = lambda _client, _data, m: receive(int(m.payload))
        client.on_disconnect = on_disconnect
        client.loop_start()
        connected.wait()
        return client

    def send(body: str) -> None:
        producer.publish(up + name, body, qos)
        answers.get()

    consumer, producer = connect(CONSUMER, name + "-consumer"), connect(PRODUCER, name + "-producer")
    consumer.subscribe(down + name, qos)
    answers.get()
    repeat(name, send)


class ProtonStream(MessagingHandler):
    """Opens each link once. Proton restores the links, but does not resend a message."""

    def __init__(self, name: str, kind: str) -> None:
        super().__init__()
        self.name, self.kind, self.address = name, kind, f"{kind}://{name}"
        self.number = 0
        self.subscribed = False
        self.unconfirmed: Delivery | None = None
        self.container = Container(self)

    # example: Qpid Proton
    def connect(self, nodes: Nodes, client_id: str) -> Connection:
        self.container.container_id = client_id  # must differ for each connection
        urls = [f"amqp://{host}:{port}" for host, port in nodes]
        connection = self.container.connect(urls=urls, reconnect=Backoff(max_delay=1), heartbeat=3)
        connection.next_urls = itertools.cycle(urls)
        return connection

    def on_connection_bound(self, event: Event) -> None:
        # Proton would start again with the first node, and has no timeout for connecting to a silent one.
        event.connection.url = Url(next(event.connection.next_urls))
    # end of example

    def on_start(self, event: Event) -> None:
        options = DurableSubscription() if self.kind == "topic" else None
        self.container.create_receiver(self.connect(CONSUMER, self.name + "-consumer"), self.address, name=self.name, options=options)
        self.sender = self.container.create_sender(self.connect(PRODUCER, self.name + "-producer"), self.address)

    def on_link_opened(self, event: Event) -> None:
        if event.receiver and not self.subscribed:
            self.subscribed = True
            self.container.schedule(PACE, self)

    def on_timer_task(self, event: Event) -> None:
        if stopped.is_set():
            say(self.name, "ended", self.number)
            return
        self.number += 1
        self.send()

    def send(self) -> None:
        self.unconfirmed = self.sender.send(Message(body=str(self.number), durable=True))

    def on_accepted(self, event: Event) -> None:
        if event.delivery == self.unconfirmed:
            self.unconfirmed = None
            self.container.schedule(PACE, self)

    def on_message(self, event: Event) -> None:
        say(self.name, "got", event.message.body)

    def on_disconnected(self, event: Event) -> None:
        if event.transport.frames_input:  # not a refused connection
            say(self.name, "lost", event.transport.condition)
            if self.unconfirmed and event.connection == self.sender.connection:
                self.send()

    def fail(self, event: Event) -> None:
        say(self.name, "failed", f"{event.type} {event.connection.remote_condition} {event.link and event.link.remote_condition}")

    on_rejected = on_released = on_link_error = on_connection_error = fail


LIBRARIES: dict[str, Callable[[str, str], None]] = {
    "stomppy": run_stomp,
    "paho": run_paho,
    "mosquitto": lambda name, kind: run_paho(name, kind, "up/", "down/"),
    "proton": lambda name, kind: ProtonStream(name, kind).container.run(),
}


def run(name: str) -> None:
    library, kind = name.split("-")
    try:
        LIBRARIES[library](name, kind)
    except Exception as e:
        say(name, "failed", repr(e))


for stream in sys.argv[3:]:
    threading.Thread(target=run, args=(stream,), daemon=True).start()
for _ in sys.stdin:
    stopped.set()
os._exit(0)  # the libraries' threads would report the end of their connections
