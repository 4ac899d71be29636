// Runs streams with rhea, MQTT.js and stompjs; see ../README.md for the arguments and the output.
'use strict';

const { setTimeout: sleep } = require('node:timers/promises');

/** @typedef {{host: string, port: number}[]} Nodes */
/** @typedef {(body: string) => Promise<unknown>} Send Resolves after the confirmation. */
/** @typedef {(name: string, kind: string) => Promise<Send>} Library Resolves when the consumer has subscribed. */

const PACE_MS = 100;
const [producerNodes, consumerNodes] = process.argv.slice(2, 4).map((list) => list.split(',').map((address) => {
  const [host, port] = address.split(':');
  return { host, port: Number(port) };
}));
let sending = true;

/**
 * Opens each link once. rhea restores the links, but does not resend a message.
 * @type {Library}
 */
async function openRhea(name, kind) {
  const rhea = require('rhea');
  /** @type {(nodes: Nodes, clientId: string) => import('rhea').Connection} */
  const connect = (nodes, clientId) => {
    // example: rhea
    let attempt = 0;
    const connection = rhea.create_container({ id: clientId }).connect({
      username: 'anonymous', // enables SASL
      connection_details: () => nodes[attempt++ % nodes.length],
      initial_reconnect_delay: 100, max_reconnect_delay: 300, idle_time_out: 2000,
    });
    // end of example
    connection.on('disconnected', () => console.log(name, 'lost', 'disconnected'));
    connection.on('rejected', () => console.log(name, 'failed', 'rejected'));
    return connection;
  };
  const address = `${kind}://${name}`;
  const receiver = connect(consumerNodes, `${name}-consumer`).open_receiver({ name, source: { address, durable: 2, expiry_policy: 'never' } });
  receiver.on('message', ({ message }) => console.log(name, 'got', message.body));
  await new Promise((resolve) => receiver.once('receiver_open', resolve));
  const sender = connect(producerNodes, `${name}-producer`).open_sender(address);
  return (body) => new Promise((resolve) => {
    const send = () => sender.is_open() && sender.send({ body, durable: true });
    sender.on('sender_open', send).once('accepted', () => resolve(sender.off('sender_open', send)));
    send();
  });
}

/** @type {(name: string, kind: string, protocol: 'mqtt' | 'ws') => Promise<Send>} */
async function openMqtt(name, kind, protocol) {
  const mqtt = require('mqtt');
  /** @type {(nodes: Nodes, clientId: string) => Promise<import('mqtt').MqttClient>} */
  const connect = (nodes, clientId) => {
    // example: MQTT.js
    const client = mqtt.connect({
      protocol, servers: nodes, clientId, clean: false, reconnectPeriod: 300, keepalive: 3, connectTimeout: 2000,
    });
    // end of example
    client.on('error', (error) => console.log(name, 'lost', error.message));
    client.on('close', () => console.log(name, 'lost', 'disconnected'));
    return new Promise((resolve) => client.once('connect', () => resolve(client)));
  };
  const qos = kind === 'qos2' ? 2 : 1;
  const consumer = await connect(consumerNodes, `${name}-consumer`);
  consumer.on('message', (_, body) => console.log(name, 'got', body.toString()));
  await consumer.subscribeAsync(name, { qos });
  const producer = await connect(producerNodes, `${name}-producer`);
  return (body) => producer.publishAsync(name, body, { qos });
}

/** @type {Library} */
async function openStomp(name, kind) {
  const { Client } = require('@stomp/stompjs');
  const { WebSocket } = require('ws');
  /** @type {(nodes: Nodes, clientId: string) => import('@stomp/stompjs').Client} */
  const connect = (nodes, clientId) => {
    const urls = nodes.map(({ host, port }) => `ws://${host}:${port}`);
    // example: stompjs
    let attempt = 0;
    const client = new Client({
      webSocketFactory: () => new WebSocket(urls[attempt++ % urls.length], 'v12.stomp'),
      connectHeaders: { 'client-id': clientId }, reconnectDelay: 300,
      heartbeatIncoming: 2000, connectionTimeout: 2000, discardWebsocketOnCommFailure: true,
    });
    client.activate(); // subscribe and resend in client.onConnect
    // end of example
    client.onWebSocketClose = () => console.log(name, 'lost', 'disconnected');
    client.onStompError = ({ headers }) => console.log(name, headers['receipt-id'] ? 'failed' : 'lost', headers.message);
    return client;
  };
  const destination = `/${kind}/${name}`;
  const consumer = connect(consumerNodes, `${name}-consumer`);
  await new Promise((resolve) => {
    consumer.onUnhandledReceipt = resolve;
    consumer.onConnect = () => consumer.subscribe(destination, (message) => {
      console.log(name, 'got', message.body);
      message.ack();
    }, { ack: 'client-individual', receipt: '0', ...(kind === 'topic' && { 'activemq.subscriptionName': name }) });
  });
  const producer = connect(producerNodes, `${name}-producer`);
  return (body) => new Promise((resolve) => {
    const send = () => {
      producer.watchForReceipt(body, resolve);
      producer.publish({ destination, body, headers: { persistent: 'true', receipt: body } });
    };
    producer.onConnect = send;
    if (producer.connected) send();
  }).then(() => { producer.onConnect = () => {}; });
}

/** @type {Record<string, Library>} */
const libraries = {
  rhea: openRhea,
  mqttjs: (name, kind) => openMqtt(name, kind, 'mqtt'),
  mqttjsws: (name, kind) => openMqtt(name, kind, 'ws'),
  stompjs: openStomp,
};

/** @type {(name: string) => Promise<void>} */
async function run(name) {
  const [library, kind] = name.split('-');
  const send = await libraries[library](name, kind);
  let number = 0;
  while (sending) {
    await send(String(++number));
    await sleep(PACE_MS);
  }
  console.log(name, 'ended', String(number));
}

for (const name of process.argv.slice(4)) {
  run(name).catch((error) => console.log(name, 'failed', String(error)));
}
process.stdin.on('data', () => { sending = false; }).on('end', () => process.exit());
