package compare;

import static compare.Stage.part;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;

/** Does what applications do, odd things among it, and prints what comes of it: once with ActiveMQ behind it, once with another broker. */
public class Compare {
    public static void main(String[] args) throws Exception {
        System.setOut(new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8));
        Stage.url = args[0];
        Limited.url = args[1];
        Stage.only = args[2];
        Stage.begin();
        Acknowledging.play();
        Redelivering.play();
        Selecting.play();
        Consuming.play();
        Browsing.play();
        Subscribing.play();
        Temporary.play();
        Sending.play();
        Typed.play();
        Refused.play();
        Advised.play();
        Limited.play();
        Requesting.play();
        Retrying.play();
        Scheduling.play();
        Reconnecting.play();
        Watching.play();
        part("the end", () -> {});
        System.exit(0);
    }
}
