package orders;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.ResponseEntity;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Repository;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.client.RestClient;

/** A service with many faults. It knows nothing of OpenTelemetry. */
@SpringBootApplication
@RestController
public class Orders {
    private static final Logger log = LoggerFactory.getLogger(Orders.class);
    private final Store store;
    private final RestClient self = RestClient.create("http://127.0.0.1:" + System.getProperty("server.port"));

    Orders(Store store) {
        this.store = store;
    }

    @GetMapping("/stock")
    String stock() {
        return "ok";
    }

    /** The column is too short for MONTHLY. */
    @PostMapping("/orders")
    String order(@RequestParam("status") String status) {
        self.get().uri("/stock").retrieve().body(String.class);
        store.save(status);
        return "ok";
    }

    @GetMapping("/silent")
    ResponseEntity<String> silent() {
        return ResponseEntity.internalServerError().build();
    }

    @GetMapping("/coupon")
    String coupon() {
        log.error("coupon {} has expired", System.nanoTime() % 100);
        return "ok";
    }

    @GetMapping("/payments")
    String payments() {
        for (int payment = 0; payment < 20; payment++) {
            log.error("payment database is unreachable");
        }
        return "ok";
    }

    @GetMapping("/fault/{name}")
    String fault(@PathVariable("name") String name, @RequestParam("v") String value) throws Exception {
        switch (name) {
            case "too-long" -> store.save("MONTHLY" + value);
            case "duplicate" -> store.addTwice(value);
            case "bad-sql" -> store.report(value);
            case "no-row" -> store.find(value);
            case "null" -> customerName(value);
            case "other-null" -> couponCode(value);
            case "number" -> Integer.parseInt(value);
            case "date" -> LocalDate.parse(value);
            case "json" -> new ObjectMapper().readTree("{" + value);
            case "stream" -> List.of(value).stream().map(item -> item.substring(99)).toList();
            case "async" -> CompletableFuture.supplyAsync(() -> price(value)).join();
            case "wrapped" -> ship(value);
            case "twice" -> refund(value);
            case "caught" -> checkout(value);
            case "recursion" -> depth(value.length());
            case "line" -> log.error("coupon {} has expired", value.length());
            case "other-line" -> log.error("payment database is unreachable");
            default -> throw new IllegalArgumentException(name);
        }
        return "ok";
    }

    private String customerName(String id) {
        return System.getProperty(id).trim();
    }

    private String couponCode(String id) {
        return System.getProperty(id).trim();
    }

    private int price(String item) {
        return item.length() / Map.of("a", 0).get("a");
    }

    private void ship(String city) {
        try {
            require(city);
        } catch (IllegalStateException e) {
            throw new RuntimeException("cannot ship to " + city, e);
        }
    }

    private void refund(String order) {
        try {
            require(order);
        } catch (IllegalStateException e) {
            log.error("refund failed", e);
            throw new RuntimeException("refund of " + order, e);
        }
    }

    private void checkout(String cart) {
        try {
            require(cart);
        } catch (IllegalStateException e) {
            log.error("order failed", e);
        }
    }

    private void require(String key) {
        throw new IllegalStateException("no rate for " + key);
    }

    private int depth(int n) {
        if (n == 0) {
            throw new UnsupportedOperationException("the tree has no root");
        }
        return depth(n - 1) + 1;
    }

    @Repository
    @Transactional
    public static class Store {
        private final JdbcTemplate db;

        Store(JdbcTemplate db) {
            this.db = db;
        }

        public void save(String status) {
            db.update("INSERT INTO trades (type) VALUES (?)", status);
        }

        public void addTwice(String name) {
            db.update("INSERT INTO users VALUES (?), (?)", name, name);
        }

        public void report(String column) {
            db.queryForList("SELECT " + column + " FROM trades");
        }

        public String find(String name) {
            return db.queryForObject("SELECT name FROM users WHERE name = ?", String.class, name);
        }
    }

    public static void main(String[] args) {
        SpringApplication.run(Orders.class, args);
    }
}
