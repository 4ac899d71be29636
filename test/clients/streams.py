"""Sends and receives one stream of numbered messages without reconnecting; see README.md for the output.

Arguments: stomp.py|paho-qos1|paho-qos2|proton PRODUCER_HOST:PORT CONSUMER_HOST:PORT
"""
import os
import queue
import sys
import threading
import time

NAME, PRODUCER, CONSUMER = sys.argv[1:4]
PACE = 0.01
PATIENCE = 120

output = threading.Lock()
stopped = threading.Event()


def say(event, value):
    with output:
        print(NAME, event, value, flush=True)


def host_and_port(address):
    host, port = address.rsplit(":", 1)
    return host, int(port)


def repeat(send):
    """Calls send, which waits for the confirmation, with each number."""
    number = 0
    while not stopped.is_set():
        number += 1
        send(str(number))
        time.sleep(PACE)
    say("ended", number)


def run_stomp():
    import stomp

    receipts = queue.Queue()

    class Listener(stomp.ConnectionListener):
        def on_message(self, frame):
            consumer.ack(frame.headers["ack"])
            say("got", frame.body)

        def on_receipt(self, frame):
            receipts.put(frame)

        def on_error(self, frame):
            say("failed", frame.headers.get("message"))

        def on_disconnected(self):
            say("failed", "disconnected")

    def connect(address):
        conn = stomp.Connection12([host_and_port(address)], reconnect_attempts_max=1)
        conn.set_listener("", Listener())
        conn.connect(wait=True)
        return conn

    def send(body):
        producer.send("/queue/" + NAME, body, headers={"persistent": "true", "receipt": body})
        receipts.get(timeout=PATIENCE)

    consumer, producer = connect(CONSUMER), connect(PRODUCER)
    consumer.subscribe("/queue/" + NAME, id="1", ack="client-individual")
    repeat(send)


def run_paho(qos):
    import paho.mqtt.client as mqtt

    answers = queue.Queue()

    def connect(address, role):
        client = mqtt.Client(NAME + role, clean_session=False, reconnect_on_failure=False)
        client.on_connect = client.on_subscribe = client.on_publish = lambda *_: answers.put(None)
        client.on_message = lambda _client, _data, m: say("got", m.payload.decode())
        client.on_disconnect = lambda _client, _data, code: say("failed", mqtt.error_string(code))
        client.connect(*host_and_port(address))
        client.loop_start()
        answers.get(timeout=PATIENCE)
        return client

    def send(body):
        producer.publish(NAME, body, qos)
        answers.get(timeout=PATIENCE)

    consumer, producer = connect(CONSUMER, "-consumer"), connect(PRODUCER, "-producer")
    consumer.subscribe(NAME, qos)
    answers.get(timeout=PATIENCE)
    repeat(send)


def run_proton():
    from proton import Message
    from proton.handlers import MessagingHandler
    from proton.reactor import Container

    class Stream(MessagingHandler):
        number = 0

        def on_start(self, event):
            self.container = event.container
            self.container.create_receiver(self.connect(CONSUMER, "-consumer"), NAME)
            self.sender = self.container.create_sender(self.connect(PRODUCER, "-producer"), NAME)
            self.container.schedule(PACE, self)

        def connect(self, address, role):
            self.container.container_id = NAME + role  # the broker uses it as the client id
            return self.container.connect("amqp://" + address, reconnect=False)

        def on_timer_task(self, _event):
            if stopped.is_set():
                say("ended", self.number)
                return
            self.number += 1
            self.sender.send(Message(body=str(self.number), durable=True))

        def on_accepted(self, _event):
            self.container.schedule(PACE, self)

        def on_message(self, event):
            say("got", event.message.body)

        def fail(self, event):
            say("failed", f"{event.type} {event.connection.remote_condition}")

        on_rejected = on_released = on_disconnected = on_link_error = on_connection_error = fail

    Container(Stream()).run()


def run():
    try:
        {"stomp.py": run_stomp, "paho-qos1": lambda: run_paho(1), "paho-qos2": lambda: run_paho(2), "proton": run_proton}[NAME]()
    except Exception as e:
        say("failed", repr(e))


threading.Thread(target=run, daemon=True).start()
for _ in sys.stdin:
    stopped.set()
os._exit(0)  # the libraries' threads would report the end of their connections
