package orders;

/** A batch job. It works for a number of milliseconds, and ends with exit code 0. */
public class Job {
    public static void main(String[] args) throws InterruptedException {
        Thread.sleep(Long.parseLong(args[0]));
    }
}
