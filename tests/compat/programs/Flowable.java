// Processes with tasks, timers, variables and history through Flowable, whose tables it makes itself; one line for each thing done.
import java.time.*;
import java.util.*;
import org.flowable.engine.*;
import org.flowable.engine.impl.cfg.StandaloneProcessEngineConfiguration;

public class Flowable {

  static final String PROCESS = """
  <definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:flowable="http://flowable.org/bpmn" targetNamespace="x">
    <process id="order" name="Bestellung é" isExecutable="true">
      <startEvent id="start"/><sequenceFlow sourceRef="start" targetRef="both"/><parallelGateway id="both"/>
      <sequenceFlow sourceRef="both" targetRef="check"/><sequenceFlow sourceRef="both" targetRef="sum"/>
      <userTask id="check" name="Check ${what}" flowable:candidateGroups="sales" flowable:dueDate="${due}"/>
      <boundaryEvent id="late" attachedToRef="check"><timerEventDefinition><timeDuration>PT1H</timeDuration></timerEventDefinition></boundaryEvent>
      <serviceTask id="sum" flowable:async="true" flowable:expression="${price * 2}" flowable:resultVariableName="total"/>
      <exclusiveGateway id="either"/><sequenceFlow sourceRef="check" targetRef="either"/><sequenceFlow sourceRef="late" targetRef="either"/>
      <sequenceFlow sourceRef="either" targetRef="join"/><sequenceFlow sourceRef="sum" targetRef="join"/>
      <parallelGateway id="join"/><sequenceFlow sourceRef="join" targetRef="wait"/>
      <receiveTask id="wait"/><sequenceFlow sourceRef="wait" targetRef="end"/><endEvent id="end"/>
    </process>
  </definitions>""";

  static void out(String name, Object value) {
    System.out.println(name + " " + value);
  }

  public static void main(String[] args) {
    var made = new StandaloneProcessEngineConfiguration();
    made
      .setJdbcUrl("jdbc:mysql://127.0.0.1:" + args[0] + "/" + args[3] + "?allowPublicKeyRetrieval=true")
      .setJdbcUsername(args[1])
      .setJdbcPassword(args[2]);
    made.setJdbcDriver("com.mysql.cj.jdbc.Driver").setDatabaseSchemaUpdate("true");
    var engine = made.buildProcessEngine();
    out("tables", engine.getManagementService().getTableCount().keySet().stream().sorted().toList());
    out("properties", engine.getManagementService().getProperties().get("schema.version"));
    engine.getRepositoryService().createDeployment().name("one").addString("order.bpmn20.xml", PROCESS).deploy();
    engine
      .getRepositoryService()
      .createDeployment()
      .name("same")
      .enableDuplicateFiltering()
      .addString("order.bpmn20.xml", PROCESS)
      .deploy();
    out(
      "deployed",
      engine
        .getRepositoryService()
        .createProcessDefinitionQuery()
        .latestVersion()
        .list()
        .stream()
        .map(d -> d.getKey() + d.getVersion() + d.getName())
        .toList()
    );
    run(engine, made);
    var history = engine.getHistoryService();
    out("finished", history.createHistoricProcessInstanceQuery().finished().count());
    out(
      "activities",
      history
        .createHistoricActivityInstanceQuery()
        .list()
        .stream()
        .map(a -> a.getActivityId())
        .sorted()
        .toList()
    );
    out(
      "found",
      history
        .createHistoricProcessInstanceQuery()
        .variableValueLike("what", "p%")
        .variableValueGreaterThan("price", 2.0)
        .list()
        .stream()
        .map(p -> p.getBusinessKey())
        .sorted()
        .toList()
    );
    for (var one : engine.getRepositoryService().createDeploymentQuery().list())
      engine.getRepositoryService().deleteDeployment(one.getId(), true);
    out(
      "left",
      List.of(
        history.createHistoricProcessInstanceQuery().count(),
        engine.getRuntimeService().createProcessInstanceQuery().count(),
        history.createHistoricVariableInstanceQuery().count()
      )
    );
    engine.close();
    made = (StandaloneProcessEngineConfiguration) new StandaloneProcessEngineConfiguration()
      .setJdbcUrl(made.getJdbcUrl())
      .setJdbcUsername(args[1])
      .setJdbcPassword(args[2])
      .setJdbcDriver(made.getJdbcDriver())
      .setDatabaseSchemaUpdate("false");
    engine = made.buildProcessEngine();
    out("opened again", engine.getRepositoryService().createDeploymentQuery().count());
    engine.close();
    System.exit(0);
  }

  static void run(ProcessEngine engine, StandaloneProcessEngineConfiguration made) {
    var runtime = engine.getRuntimeService();
    var tasks = engine.getTaskService();
    var jobs = engine.getManagementService();
    for (int i = 0; i < 6; i++) {
      var values = new HashMap<String, Object>(
        Map.of(
          "what",
          "pen" + i,
          "price",
          i + 0.5,
          "due",
          Date.from(Instant.parse("2031-01-0" + (i + 1) + "T00:00:00Z")),
          "list",
          new ArrayList<>(List.of(1, "é")),
          "long",
          "x".repeat(5000),
          "sure",
          i % 2 == 0,
          "uuid",
          new UUID(1, i),
          "day",
          LocalDate.of(2020, 2, 29)
        )
      );
      values.put("none", null);
      runtime.startProcessInstanceByKey("order", "k" + i, values);
    }
    out(
      "running",
      runtime
        .createProcessInstanceQuery()
        .variableValueEquals("sure", true)
        .orderByStartTime()
        .asc()
        .list()
        .stream()
        .map(p -> p.getBusinessKey())
        .toList()
    );
    var values = runtime.getVariables(
      runtime.createProcessInstanceQuery().processInstanceBusinessKey("k1").singleResult().getId()
    );
    out(
      "variables",
      new TreeMap<>(values)
        .entrySet()
        .stream()
        .filter(v -> !v.getKey().equals("long"))
        .toList() +
        " " +
        ((String) values.get("long")).length()
    );
    out(
      "tasks",
      tasks
        .createTaskQuery()
        .taskCandidateGroupIn(List.of("sales", "other"))
        .taskNameLike("%pen%")
        .taskDueBefore(Date.from(Instant.parse("2031-01-05T12:00:00Z")))
        .orderByTaskDueDate()
        .desc()
        .listPage(1, 3)
        .stream()
        .map(t -> t.getName())
        .toList()
    );
    for (var job : jobs.createJobQuery().list()) jobs.executeJob(job.getId());
    var first = tasks.createTaskQuery().processVariableValueEquals("what", "pen0").singleResult();
    tasks.claim(first.getId(), "ann");
    try {
      tasks.claim(first.getId(), "bob");
    } catch (RuntimeException error) {
      out("claimed", error.getClass().getSimpleName());
    }
    tasks.addComment(first.getId(), first.getProcessInstanceId(), "grüße");
    tasks.createAttachment("text", first.getId(), null, "a", "b", new java.io.ByteArrayInputStream(new byte[70000]));
    out("attached", tasks.getTaskAttachments(first.getId()).size());
    tasks.complete(first.getId(), Map.of("ok", true));
    for (var timer : jobs.createTimerJobQuery().list().subList(0, 2))
      jobs.executeJob(jobs.moveTimerToExecutableJob(timer.getId()).getId());
    out("timers", jobs.createTimerJobQuery().count());
    for (var waiting : runtime.createExecutionQuery().activityId("wait").list()) runtime.trigger(waiting.getId());
    for (var task : tasks.createTaskQuery().list()) tasks.complete(task.getId());
    runtime.deleteProcessInstance(runtime.createProcessInstanceQuery().listPage(0, 1).get(0).getId(), "enough");
    for (var waiting : runtime.createExecutionQuery().activityId("wait").list()) runtime.trigger(waiting.getId());
    out(
      "totals",
      engine
        .getHistoryService()
        .createHistoricVariableInstanceQuery()
        .variableName("total")
        .list()
        .stream()
        .map(v -> v.getValue().toString())
        .sorted()
        .toList()
    );
  }
}
