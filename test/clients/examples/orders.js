// Sends each input line to a queue, and prints the messages of that queue. Arguments: HOST:PORT,... QUEUE
'use strict';

const { randomUUID } = require('node:crypto');
const readline = require('node:readline');
const { promisify } = require('node:util');
const stompit = require('stompit');

const destination = `/queue/${process.argv[3]}`;
const nodes = process.argv[2].split(',').map((address) => {
  const [host, port] = address.split(':');
  return { host, port: Number(port), connectHeaders: { 'heart-beat': '2000,2000' }, heartbeatDelayMargin: 1000 };
});
const failover = new stompit.ConnectFailover(nodes, { maxReconnectDelay: 1000 });

/** Subscribes on each new connection, and acknowledges a message on the connection that delivered it. */
function receive() {
  failover.connect((error, client, reconnect) => {
    if (error) throw error;
    client.on('error', reconnect);
    client.subscribe({ destination, ack: 'client-individual' }, (error, message) => {
      if (error) return; // the error handler reconnects
      message.readString('utf-8', (error, body) => {
        if (error) return; // the broker redelivers the message
        console.log(`received ${body}`);
        client.ack(message);
      });
    });
  });
}

/**
 * A Channel waits for the receipt of each message, and resends the message after a reconnect.
 * @param {AsyncIterable<string>} bodies
 * @returns {Promise<void>}
 */
async function send(bodies) {
  const channel = new stompit.Channel(failover, { alwaysConnected: true });
  const sendOne = promisify(channel.send.bind(channel));
  for await (const body of bodies) {
    // Every attempt has the same duplicate-id, so the broker stores the message once.
    await sendOne({ destination, persistent: 'true', 'duplicate-id': randomUUID() }, body);
    console.log(`sent ${body}`);
  }
}

receive();
send(readline.createInterface({ input: process.stdin })).then(() => process.exit());
