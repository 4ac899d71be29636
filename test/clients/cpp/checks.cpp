// Uses ActiveMQ-CPP as applications do.
//
// Usage: checks URL MASTER_URL. The second URL has no failover transport. Each check prints "ok NAME" or
// "FAILED NAME: REASON". After the line "failover" the program waits for a line on its standard input.
#include <activemq/core/ActiveMQConnection.h>
#include <activemq/core/ActiveMQConnectionFactory.h>
#include <activemq/core/ActiveMQXAConnectionFactory.h>
#include <activemq/commands/XATransactionId.h>
#include <activemq/core/RedeliveryPolicy.h>
#include <activemq/library/ActiveMQCPP.h>
#include <cms/XAConnection.h>
#include <cms/XAException.h>
#include <cms/XASession.h>

#include <unistd.h>

#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using activemq::commands::XATransactionId;
using activemq::core::ActiveMQConnection;
using cms::Session;
using std::string;
template <class T> using Owned = std::unique_ptr<T>;

const int waitMillis = 60000;
string url, masterUrl;

void expect(bool holds, const string& what) {
    if (!holds) throw std::runtime_error(what);
}

void expectText(const string& got, const string& want) {
    expect(got == want, "got \"" + got.substr(0, 60) + "\", want \"" + want.substr(0, 60) + "\"");
}

void failover() {
    std::cout << "failover" << std::endl;
    string line;
    std::getline(std::cin, line);
}

void sendTo(Session& session, const cms::Destination* to, cms::Message* message, bool persistent = true) {
    Owned<cms::Message> owned(message);
    Owned<cms::MessageProducer> producer(session.createProducer(to));
    producer->setDeliveryMode(persistent ? cms::DeliveryMode::PERSISTENT : cms::DeliveryMode::NON_PERSISTENT);
    producer->send(message);
}

template <class T> Owned<T> receive(cms::MessageConsumer& consumer) {
    T* message = dynamic_cast<T*>(consumer.receive(waitMillis));
    expect(message != nullptr, "no message of the expected type arrived");
    return Owned<T>(message);
}

string receiveText(cms::MessageConsumer& consumer) { return receive<cms::TextMessage>(consumer)->getText(); }

// A Client is a connection with one session and one queue.
struct Client {
    Owned<ActiveMQConnection> connection;
    Owned<Session> session;
    Owned<cms::Queue> queue;

    explicit Client(const string& name, Session::AcknowledgeMode mode = Session::AUTO_ACKNOWLEDGE, const string& clientId = "") {
        activemq::core::ActiveMQConnectionFactory factory(url);
        connection.reset(dynamic_cast<ActiveMQConnection*>(static_cast<cms::ConnectionFactory&>(factory).createConnection("", "", clientId)));
        connection->start();
        session.reset(connection->createSession(mode));
        queue.reset(session->createQueue(name));
    }

    void send(cms::Message* message, bool persistent = true) { sendTo(*session, queue.get(), message, persistent); }
    void send(const string& text) { send(session->createTextMessage(text)); }

    Owned<cms::MessageConsumer> consume(const string& selector = "") {
        return Owned<cms::MessageConsumer>(session->createConsumer(queue.get(), selector));
    }
};

// expectQueue checks that a queue holds exactly these texts, and consumes them.
void expectQueue(const string& name, std::vector<string> texts) {
    Client c(name);
    c.send("end");
    texts.push_back("end");
    auto consumer = c.consume();
    for (const string& text : texts) expectText(receiveText(*consumer), text);
}

// The client sends the bytes of a string in whatever encoding they have.
void encodings() {
    const std::vector<string> texts = {"plain", "\xe2\x82\xac", "\xf0\x9f\x9a\x80", "Gr\xfc\xdf" "e", "\xc0\xaf", "\xed\xa0\x80", string("a\0b", 3)};
    Client c("encodings");
    for (bool persistent : {true, false}) {
        for (const string& text : texts) {
            cms::Message* message = c.session->createTextMessage(text);
            message->setStringProperty("text", text);
            c.send(message, persistent);
        }
        auto consumer = c.consume();
        for (const string& text : texts) {
            auto message = receive<cms::TextMessage>(*consumer);
            expectText(message->getText(), text.c_str());  // the client ends a body at a NUL
            expectText(message->getStringProperty("text"), text);
        }
    }
}

void bodiesOf(Client& c) {
    const string text = string(100000, 'x') + "\xfc";
    const std::vector<unsigned char> bytes = {0, 1, 0xff};
    c.send(text);
    c.send(c.session->createBytesMessage(bytes.data(), static_cast<int>(bytes.size())));
    cms::MapMessage* map = c.session->createMapMessage();
    map->setString("text", "\xfc");
    map->setLong("number", -1LL << 40);
    c.send(map);
    cms::StreamMessage* stream = c.session->createStreamMessage();
    stream->writeDouble(0.5);
    stream->writeString("last");
    c.send(stream);

    auto consumer = c.consume();
    expectText(receiveText(*consumer), text);
    std::vector<unsigned char> read(bytes.size());
    receive<cms::BytesMessage>(*consumer)->readBytes(read);
    expect(read == bytes, "the bytes have changed");
    auto gotMap = receive<cms::MapMessage>(*consumer);
    expect(gotMap->getString("text") == "\xfc" && gotMap->getLong("number") == -1LL << 40, "the map has changed");
    auto gotStream = receive<cms::StreamMessage>(*consumer);
    expect(gotStream->readDouble() == 0.5 && gotStream->readString() == "last", "the stream has changed");
}

void bodies() {
    Client c("bodies");
    bodiesOf(c);
}

void compressedBodies() {
    Client c("compressed");
    c.connection->setUseCompression(true);
    bodiesOf(c);
}

void selectors() {
    Client c("selectors");
    for (int i = 0; i < 3; i++) {
        cms::Message* message = c.session->createTextMessage(std::to_string(i));
        message->setIntProperty("n", i);
        message->setStringProperty("latin", "\xfc");
        c.send(message);
    }
    expectText(receiveText(*c.consume("n = 1")), "1");
    expectQueue("selectors", {"0", "2"});
}

// The connection closes while the consumer of its temporary queue is open.
void requestAndReply() {
    Client requester("requests"), server("requests");
    Owned<cms::TemporaryQueue> replies(requester.session->createTemporaryQueue());
    Owned<cms::MessageConsumer> consumer(requester.session->createConsumer(replies.get()));
    cms::Message* request = requester.session->createTextMessage("request");
    request->setCMSReplyTo(replies.get());
    requester.send(request);
    auto got = receive<cms::TextMessage>(*server.consume());
    sendTo(*server.session, got->getCMSReplyTo(), server.session->createTextMessage("reply"));
    expectText(receiveText(*consumer), "reply");
    requester.connection->close();
}

void acknowledgements() {
    for (auto mode : {Session::CLIENT_ACKNOWLEDGE, Session::INDIVIDUAL_ACKNOWLEDGE}) {
        {
            Client c("acknowledgements", mode);
            for (const char* text : {"1", "2", "3"}) c.send(text);
            auto consumer = c.consume();
            expectText(receiveText(*consumer), "1");
            receive<cms::TextMessage>(*consumer)->acknowledge();
        }
        expectQueue("acknowledgements", mode == Session::CLIENT_ACKNOWLEDGE ? std::vector<string>{"3"} : std::vector<string>{"1", "3"});
    }
}

void transactions() {
    Client c("transactions", Session::SESSION_TRANSACTED);
    c.connection->getRedeliveryPolicy()->setMaximumRedeliveries(1);
    c.connection->getRedeliveryPolicy()->setInitialRedeliveryDelay(0);
    c.send("rolled back");
    c.session->rollback();
    c.send("poison");
    c.send("good");
    c.session->commit();
    auto consumer = c.consume();
    for (bool again : {false, true}) {
        auto message = receive<cms::TextMessage>(*consumer);
        expect(message->getText() == "poison" && message->getCMSRedelivered() == again, "wrong delivery before a rollback");
        c.session->rollback();
    }
    expectText(receiveText(*consumer), "good");
    c.session->commit();
    consumer->close();
    expectText(receiveText(*Client("ActiveMQ.DLQ").consume()), "poison");
    expectQueue("transactions", {});
}

void durableSubscription() {
    Client c("unused", Session::AUTO_ACKNOWLEDGE, "subscriber");
    Owned<cms::Topic> topic(c.session->createTopic("news"));
    Owned<cms::MessageConsumer>(c.session->createDurableConsumer(topic.get(), "s", ""))->close();
    sendTo(*c.session, topic.get(), c.session->createTextMessage("kept"));
    Owned<cms::MessageConsumer> consumer(c.session->createDurableConsumer(topic.get(), "s", ""));
    expectText(receiveText(*consumer), "kept");
    consumer->close();
    c.session->unsubscribe("s");
}

void browserAndPull() {
    Client c("pulled?consumer.prefetchSize=0"), browsing("pulled");
    c.send("1");
    c.send("2");
    Owned<cms::QueueBrowser> browser(browsing.session->createBrowser(browsing.queue.get()));
    string seen;
    for (cms::MessageEnumeration* e = browser->getEnumeration(); e->hasMoreMessages();) {
        Owned<cms::Message> message(e->nextMessage());
        if (message) seen += dynamic_cast<cms::TextMessage&>(*message).getText();
    }
    expectText(seen, "12");
    auto consumer = c.consume();
    expectText(receiveText(*consumer), "1");
    expectQueue("pulled", {"2"});
    expect(consumer->receiveNoWait() == nullptr, "an empty queue returned a message");
}

void distributedTransactions() {
    // The client's failover transport throws when it tracks an XA transaction.
    activemq::core::ActiveMQXAConnectionFactory factory(masterUrl);
    Owned<cms::XAConnection> connection(factory.createXAConnection());
    Owned<cms::XASession> session(connection->createXASession());
    Owned<cms::Queue> queue(session->createQueue("xa"));
    cms::XAResource* xa = session->getXAResource();
    for (const string& end : std::vector<string>{"forget", "rollback", "one phase", "two phases"}) {
        XATransactionId xid;
        xid.setFormatId(1);
        xid.setGlobalTransactionId(std::vector<unsigned char>(end.begin(), end.end()));
        xid.setBranchQualifier({1});
        xa->start(&xid, 0);
        sendTo(*session, queue.get(), session->createTextMessage(end));
        xa->end(&xid, cms::XAResource::TMSUCCESS);
        if (end == "forget") {
            xa->forget(&xid);
        } else if (end == "rollback") {
            xa->rollback(&xid);
        } else {
            expect(end == "one phase" || xa->prepare(&xid) == 0, "the vote is not XA_OK");
            xa->commit(&xid, end == "one phase");
        }
    }
    expectQueue("xa", {"one phase", "two phases"});
}

// A producer and a consumer outlive their master.
void reconnect() {
    Client c("reconnect"), worker("reconnect", Session::SESSION_TRANSACTED);
    auto consumer = worker.consume();
    for (int i = 0; i < 20; i++) c.send(std::to_string(i));
    for (int i = 0; i < 40; i++) {
        if (i == 10) {
            failover();
            for (int more = 20; more < 40; more++) c.send(std::to_string(more));
            worker.send("end"); // returns when this connection is restored too
        }
        expectText(receiveText(*consumer), std::to_string(i));
        worker.session->commit();
    }
    expectText(receiveText(*consumer), "end");
    worker.session->commit();
}

void check(const string& name, void (*run)()) {
    try {
        run();
        std::cout << "ok " << name << std::endl;
    } catch (const std::exception& e) {
        std::cout << "FAILED " << name << ": " << e.what() << std::endl;
    }
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) {
        std::cerr << "usage: checks URL MASTER_URL" << std::endl;
        return 2;
    }
    url = argv[1];
    masterUrl = argv[2];
    activemq::library::ActiveMQCPP::initializeLibrary();
    check("encodings", encodings);
    check("bodies", bodies);
    check("compressed bodies", compressedBodies);
    check("selectors", selectors);
    check("request and reply", requestAndReply);
    check("acknowledgements", acknowledgements);
    check("transactions", transactions);
    check("durable subscription", durableSubscription);
    check("browser and pull", browserAndPull);
    check("XA", distributedTransactions);
    check("failover", reconnect);
    std::cout << "done" << std::endl;
    _exit(0);  // the library's threads may outlive static destructors
}
