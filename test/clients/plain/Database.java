import java.io.Serializable;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** The second resource of a transaction, which makes it commit in two phases. A commit prints the line, unless it is null. */
record Database(String line) implements XAResource, Serializable {
    @Override
    public void commit(Xid branch, boolean onePhase) {
        if (line != null) {
            System.out.println(line);
        }
    }

    @Override
    public int prepare(Xid branch) {
        return XA_OK;
    }

    @Override
    public void start(Xid branch, int flags) { }

    @Override
    public void end(Xid branch, int flags) { }

    @Override
    public void rollback(Xid branch) { }

    @Override
    public void forget(Xid branch) { }

    @Override
    public Xid[] recover(int flags) {
        return new Xid[0];
    }

    @Override
    public boolean isSameRM(XAResource other) {
        return false;
    }

    @Override
    public int getTransactionTimeout() {
        return 0;
    }

    @Override
    public boolean setTransactionTimeout(int seconds) {
        return false;
    }
}
