// Associations, inheritance, queries, a schema that grows and changes types, and locks through Hibernate; one line for each thing done.
import jakarta.persistence.*;
import java.math.*;
import java.time.*;
import java.util.*;
import java.util.function.*;
import org.hibernate.SessionFactory;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.cfg.Configuration;
import org.hibernate.exception.LockTimeoutException;
import org.hibernate.type.SqlTypes;

public class Hibernate {

  enum Kind {
    NEW,
    OLD,
  }

  @Embeddable
  record Address(String street, String city) {}

  @Entity(name = "Person")
  @Inheritance(strategy = InheritanceType.JOINED)
  static class Person {

    @Id
    @GeneratedValue(strategy = GenerationType.IDENTITY)
    Long id;

    @Column(nullable = false, unique = true, length = 80)
    String email;

    @Enumerated(EnumType.STRING)
    Kind kind = Kind.NEW;

    @Embedded
    Address address;

    @Version
    int version;

    LocalDate born;
    LocalDateTime seen;
    Instant at;
    Duration span;
    UUID token;
    BigDecimal balance = BigDecimal.ZERO;
    Boolean ok;
    byte[] bytes;

    @Lob
    String notes;

    @JdbcTypeCode(SqlTypes.JSON)
    Map<String, Object> data;

    @ElementCollection
    @OrderColumn
    List<String> phones = new ArrayList<>();

    @ElementCollection
    @MapKeyColumn(name = "k")
    Map<String, Integer> scores = new TreeMap<>();

    @OneToMany(mappedBy = "person", cascade = CascadeType.ALL, orphanRemoval = true)
    @OrderBy("total desc")
    List<Purchase> purchases = new ArrayList<>();

    @ManyToMany(cascade = CascadeType.PERSIST)
    Set<Club> clubs = new HashSet<>();
  }

  @Entity(name = "Employee")
  static class Employee extends Person {

    @ManyToOne(fetch = FetchType.LAZY)
    Person boss;

    double salary;
  }

  @Entity(name = "Purchase")
  @Table(indexes = @Index(columnList = "total, person_id"))
  static class Purchase {

    @Id
    @GeneratedValue(strategy = GenerationType.SEQUENCE)
    Long id;

    @ManyToOne(optional = false, fetch = FetchType.LAZY)
    Person person;

    BigDecimal total;
    String what;

    Purchase() {}

    Purchase(Person person, String total, String what) {
      this.person = person;
      this.total = new BigDecimal(total);
      this.what = what;
    }
  }

  @Entity(name = "Club")
  static class Club {

    @Id
    @GeneratedValue(strategy = GenerationType.UUID)
    UUID id;

    @Column(unique = true)
    String name;

    @ManyToMany(mappedBy = "clubs")
    Set<Person> members = new HashSet<>();
  }

  // One table as two versions of a program have it: the second has other types and more columns.
  @Entity(name = "Item1")
  @Table(name = "item")
  static class Item1 {

    @Id
    int id;

    @Column(length = 20)
    String name;

    int amount;
    float weight;

    @Column(precision = 6, scale = 2)
    BigDecimal price;
  }

  @Entity(name = "Item2")
  @Table(name = "item", uniqueConstraints = @UniqueConstraint(columnNames = "name"))
  static class Item2 {

    @Id
    int id;

    @Column(length = 500)
    String name;

    long amount;
    double weight;

    @Column(precision = 12, scale = 4)
    BigDecimal price;

    @Column(columnDefinition = "varchar(9) not null default 'x'")
    String more;

    @ManyToOne
    Club club;
  }

  static String[] args;

  static void out(String name, Object value) {
    System.out.println(name + " " + value);
  }

  static SessionFactory open(String schema, Class<?>... entities) {
    var all = new Configuration();
    for (var one : entities) all.addAnnotatedClass(one);
    all.setProperty(
      "hibernate.connection.url",
      "jdbc:mysql://127.0.0.1:" + args[0] + "/" + args[3] + "?connectionTimeZone=UTC&allowPublicKeyRetrieval=true"
    );
    all.setProperty("hibernate.connection.username", args[1]).setProperty("hibernate.connection.password", args[2]);
    all
      .setProperty("hibernate.hbm2ddl.auto", schema)
      .setProperty("hibernate.hbm2ddl.halt_on_error", "true")
      .setProperty("hibernate.jdbc.time_zone", "UTC")
      .setProperty("hibernate.jdbc.batch_size", "20");
    all.setProperty("hibernate.show_sql", System.getenv("LOG") != null);
    return all.buildSessionFactory();
  }

  static String why(Throwable error) {
    for (
      ;
      error.getCause() != null &&
      !(error instanceof PersistenceException && error.getCause() instanceof java.sql.SQLException);
      error = error.getCause()
    );
    return error instanceof LockTimeoutException ? "LockAcquisitionException" : error.getClass().getSimpleName();
  }

  static void attempt(String name, Runnable act) {
    try {
      act.run();
      out(name, "done");
    } catch (RuntimeException error) {
      out(name, why(error));
    }
  }

  public static void main(String[] given) {
    args = given;
    java.util.logging.LogManager.getLogManager().reset();
    Class<?>[] all = { Person.class, Employee.class, Purchase.class, Club.class };
    try (var db = open("create-only", all)) {
      people(db);
      queries(db);
      locks(db);
    }
    try (var db = open("validate", all)) {
      out("valid", db.fromSession(s -> s.createQuery("select count(p) from Person p", Long.class).getSingleResult()));
    }
    try (var db = open("update", all)) {
      out("updated", true);
    }
    migrate();
  }

  static void people(SessionFactory db) {
    db.inTransaction(s -> {
      var club = new Club();
      club.name = "chess";
      var boss = new Person();
      boss.email = "ann@x";
      boss.address = new Address("Ström 1", "Åre");
      boss.born = LocalDate.of(1990, 2, 28);
      boss.seen = LocalDateTime.of(2020, 1, 2, 3, 4, 5, 678900000);
      boss.at = Instant.parse("2021-03-28T01:30:00.123456Z");
      boss.span = Duration.ofMillis(1500);
      boss.token = new UUID(1, 2);
      boss.balance = new BigDecimal("12.30");
      boss.ok = true;
      boss.bytes = new byte[] { 0, -1, 39 };
      boss.notes = "long ".repeat(3) + "😀";
      boss.data = Map.of("a", List.of(1, "é"));
      boss.phones.addAll(List.of("1", "2", "3"));
      boss.scores.putAll(Map.of("x", 1, "y", 2));
      boss.clubs.add(club);
      boss.purchases.addAll(List.of(new Purchase(boss, "1.50", "pen"), new Purchase(boss, "20", "ink")));
      s.persist(boss);
      for (int i = 0; i < 30; i++) {
        var one = new Employee();
        one.email = "e" + i + "@x";
        one.boss = boss;
        one.salary = 100 + i / 3.0;
        one.kind = Kind.values()[i % 2];
        one.ok = i % 3 == 0 ? null : i % 3 == 1;
        one.purchases.add(new Purchase(one, "" + i, "p" + (i % 4)));
        if (i < 3) one.clubs.add(club);
        s.persist(one);
      }
    });
    db.inSession(s -> {
      var p = s
        .createQuery("from Person p left join fetch p.purchases where p.email = 'ann@x'", Person.class)
        .getSingleResult();
      out(
        "person",
        List.of(
          p.id,
          p.kind,
          p.address,
          p.born,
          p.seen,
          p.at,
          p.span,
          p.token,
          p.balance,
          p.ok,
          Arrays.toString(p.bytes),
          p.notes,
          p.data,
          p.phones,
          p.scores,
          p.version
        )
      );
      out(
        "purchases",
        p.purchases
          .stream()
          .map(b -> b.total + b.what)
          .toList()
      );
      out(
        "clubs",
        p.clubs
          .iterator()
          .next()
          .members.stream()
          .map(m -> m.email)
          .sorted()
          .toList()
      );
    });
    db.inTransaction(s -> {
      var p = s.find(Person.class, 1L);
      p.phones.remove(0);
      p.phones.add("9");
      p.scores.put("x", 7);
      p.purchases.remove(0);
      p.balance = p.balance.add(BigDecimal.ONE);
    });
    db.inSession(s -> {
      var p = s.find(Person.class, 1L);
      out("changed", List.of(p.phones, p.scores, p.purchases.size(), p.balance, p.version));
    });
    attempt("same email", () ->
      db.inTransaction(s -> {
        var p = new Person();
        p.email = "ann@x";
        s.persist(p);
      })
    );
    attempt("no email", () ->
      db.inTransaction(s -> s.createNativeMutationQuery("insert into Person (version) values (0)").executeUpdate())
    );
    attempt("has children", () ->
      db.inTransaction(s -> s.createNativeMutationQuery("delete from Person where id = 1").executeUpdate())
    );
  }

  static void queries(SessionFactory db) {
    for (var query : List.of(
      "select e.kind, count(*), sum(e.salary), avg(e.salary), max(e.email) from Employee e group by e.kind order by e.kind",
      "select p.what, sum(p.total), count(distinct p.person) from Purchase p group by p.what having sum(p.total) > 50 order by 2 desc",
      "select e.email, size(e.purchases), type(e) from Person e where e.boss.email like 'ann%' and e.salary between 101 and 103 order by e.email",
      "select p.email from Person p where exists (select 1 from Purchase b where b.person = p and b.total > 27) order by p.email desc",
      "select p.email from Person p where 'chess' = some (select c.name from p.clubs c) and p.phones is empty order by p.email",
      "select e.email, rank() over (partition by e.kind order by e.salary desc) from Employee e order by 2, 1 limit 4",
      "with t as (select p.total as total, p.what as what from Purchase p where p.total < 5) select t.what, t.total from t order by t.total",
      "select year(p.born), extract(second from p.seen), p.born + 3 day, str(p.id), coalesce(p.ok, false), p.scores['x'] from Person p where p.id = 1",
      "select concat(upper(p.address.city), '-', substring(p.address.street, 2, 3)), length(p.address.city), locate('m', p.address.street) from Person p where p.address is not null",
      "select e.email from Employee e order by e.ok desc nulls last, e.salary limit 3 offset 9",
      "select p.what from Purchase p where p.total < 2 union all select c.name from Club c order by 1",
      "select listagg(p.what, '|') within group (order by p.what, p.id) from Purchase p where p.total < 6"
    ))
      attempt("  " + query.substring(0, 40), () ->
        db.inSession(s ->
          s
            .createQuery(query, Object[].class)
            .getResultList()
            .forEach(row -> out("row", Arrays.toString(row)))
        )
      );
    db.inTransaction(s -> {
      out(
        "update",
        s
          .createMutationQuery(
            "update Employee set salary = salary * 2, kind = 'OLD', version = version + 1 where salary > 105"
          )
          .executeUpdate()
      );
      out(
        "insert",
        s
          .createMutationQuery(
            "insert into Club (id, name) select p.token, concat('c', p.email) from Person p where p.token is not null"
          )
          .executeUpdate()
      );
      out(
        "delete",
        s
          .createMutationQuery(
            "delete from Purchase p where p.person.id in (select e.id from Employee e where e.salary > 205)"
          )
          .executeUpdate()
      );
      out("left", s.createQuery("select count(*), sum(total) from Purchase", Object[].class).getSingleResult()[1]);
    });
  }

  static void locks(SessionFactory db) {
    db.inTransaction(s -> {
      var held = s.find(Employee.class, 5L, LockModeType.PESSIMISTIC_WRITE);
      held.salary += 1;
      s.flush();
      attempt("no wait", () ->
        db.inTransaction(t ->
          t
            .createQuery("from Employee where id = 5", Employee.class)
            .setLockMode(LockModeType.PESSIMISTIC_WRITE)
            .setTimeout(0)
            .setHint("jakarta.persistence.lock.timeout", 0)
            .getSingleResult()
        )
      );
      attempt("skipped", () ->
        db.inTransaction(t ->
          out(
            "free",
            t
              .createQuery("from Employee where id between 4 and 6 order by id", Employee.class)
              .setLockMode(LockModeType.PESSIMISTIC_WRITE)
              .setHint("jakarta.persistence.lock.timeout", -2)
              .getResultList()
              .stream()
              .map(e -> e.id)
              .toList()
          )
        )
      );
      attempt("waited", () ->
        db.inTransaction(t -> {
          t.createNativeMutationQuery("set innodb_lock_wait_timeout = 1").executeUpdate();
          t.find(Employee.class, 5L, LockModeType.PESSIMISTIC_READ);
        })
      );
    });
    attempt("stale", () ->
      db.inTransaction(s -> {
        var e = s.find(Employee.class, 6L);
        e.salary = 1;
        db.inTransaction(t -> t.find(Employee.class, 6L).salary = 2);
      })
    );
    db.inTransaction(s -> s.find(Employee.class, 7L, LockModeType.PESSIMISTIC_FORCE_INCREMENT));
    out(
      "versions",
      db.fromSession(s ->
        s
          .createQuery("select version from Employee where id between 5 and 7 order by id", Integer.class)
          .getResultList()
      )
    );
  }

  static void migrate() {
    try (var db = open("create-only", Item1.class)) {
      db.inTransaction(s -> {
        for (int i = 1; i < 4; i++) {
          var one = new Item1();
          one.id = i;
          one.name = "n" + i;
          one.amount = Integer.MAX_VALUE;
          one.weight = i / 4f;
          one.price = new BigDecimal("1234.5" + i);
          s.persist(one);
        }
      });
    }
    try (var db = open("update", Item2.class, Club.class, Person.class, Purchase.class)) {
      db.inSession(s -> {
        s.createQuery("from Item2 order by id", Item2.class)
          .getResultList()
          .forEach(i -> out("item", List.of(i.id, i.name, i.amount, i.weight, i.price, i.more)));
        s.createNativeQuery(
          "select column_name, data_type, character_maximum_length, numeric_precision, numeric_scale, is_nullable from information_schema.columns where table_schema = database() and table_name = 'item' order by column_name",
          Object[].class
        )
          .getResultList()
          .forEach(row -> out("column", Arrays.toString(row)));
        s.createNativeQuery(
          "select table_name, constraint_type, count(*) from information_schema.table_constraints where table_schema = database() and constraint_type <> 'CHECK' group by 1, 2 order by 1, 2",
          Object[].class
        )
          .getResultList()
          .forEach(row -> out("constraint", Arrays.toString(row)));
      });
      db.inTransaction(s -> {
        var i = s.find(Item2.class, 1);
        i.name = "é".repeat(400);
        i.amount = Long.MAX_VALUE;
        i.price = new BigDecimal("12345678.1234");
        i.club = s.createQuery("from Club where name = 'chess'", Club.class).getSingleResult();
      });
      db.inSession(s -> {
        var i = s.find(Item2.class, 1);
        out("wider", List.of(i.name.length(), i.amount, i.price, i.club.name));
      });
    }
  }
}
