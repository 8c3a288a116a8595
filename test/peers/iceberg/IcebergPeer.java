// Iceberg's own REST catalog over SQLite, and its Java library as a client of that catalog. Arguments: the port, and the endpoint of S3.
// /java/rows, /java/plan, /java/compact and /java/rename take the parameter `table`, and answer with JSON.
import com.fasterxml.jackson.databind.ObjectMapper;
import jakarta.servlet.http.*;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.util.*;
import org.apache.iceberg.*;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.data.*;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.data.parquet.*;
import org.apache.iceberg.expressions.*;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.parquet.Parquet;
import org.apache.iceberg.rest.*;
import org.eclipse.jetty.ee10.servlet.*;
import org.eclipse.jetty.server.Server;

public class IcebergPeer extends HttpServlet {
  static final RESTCatalog client = new RESTCatalog();

  public static void main(String[] args) throws Exception {
    var storage = Map.of("io-impl", "org.apache.iceberg.io.ResolvingFileIO", "s3.endpoint", args[1], "s3.path-style-access", "true");
    var properties = new HashMap<>(storage);
    properties.putAll(Map.of("uri", "jdbc:sqlite:catalog.db", "clients", "1", "warehouse", "s3://lake", "jdbc.strict-mode", "true"));
    var catalog = new JdbcCatalog();
    var hadoop = new org.apache.hadoop.conf.Configuration();
    catalog.setConf(hadoop);
    catalog.initialize("peer", properties);
    var context = new ServletContextHandler();
    context.addServlet(new ServletHolder(new RESTCatalogServlet(new RESTCatalogAdapter(catalog))), "/*");
    context.addServlet(new ServletHolder(new IcebergPeer()), "/java/*");
    var server = new Server(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])));
    server.setHandler(context);
    server.start();
    properties = new HashMap<>(storage);
    properties.put("uri", "http://127.0.0.1:" + args[0]);
    client.setConf(hadoop);
    client.initialize("client", properties);
    System.out.println("catalog is ready");
    server.join();
  }

  @Override
  protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
    var table = client.loadTable(TableIdentifier.parse(request.getParameter("table")));
    var where = request.getParameter("where");
    var filter = where == null ? Expressions.alwaysTrue() : ExpressionParser.fromJson(where, table.schema());
    Object answer = switch (request.getPathInfo()) {
      case "/rows" -> rows(table, filter);
      case "/plan" -> plan(table, filter).size();
      case "/compact" -> compact(table);
      default -> {
        table.updateSchema().renameColumn(request.getParameter("from"), request.getParameter("to")).commit();
        yield true;
      }
    };
    new ObjectMapper().writeValue(response.getOutputStream(), answer);
  }

  static List<Object> rows(Table table, Expression filter) throws IOException {
    var rows = new ArrayList<Object>();
    try (var records = IcebergGenerics.read(table).where(filter).build()) {
      for (var record : records) rows.add(plain(record));
    }
    return rows;
  }

  /** Every single value becomes text. */
  static Object plain(Object value) {
    if (value instanceof Record record) {
      var cells = new LinkedHashMap<String, Object>();
      for (var field : record.struct().fields()) cells.put(field.name(), plain(record.getField(field.name())));
      return cells;
    }
    if (value instanceof List<?> items) return items.stream().map(IcebergPeer::plain).toList();
    if (value instanceof ByteBuffer bytes) return HexFormat.of().formatHex(org.apache.iceberg.util.ByteBuffers.toByteArray(bytes));
    return value == null ? null : value.toString();
  }

  static List<FileScanTask> plan(Table table, Expression filter) throws IOException {
    var tasks = new ArrayList<FileScanTask>();
    try (var planned = table.newScan().filter(filter).planFiles()) {
      planned.forEach(tasks::add);
    }
    return tasks;
  }

  /** Replaces the files of each partition with one file, as an engine's compaction does, and returns how many it has replaced. */
  static int compact(Table table) throws IOException {
    var rewrite = table.newRewrite().validateFromSnapshot(table.currentSnapshot().snapshotId());
    var schema = table.schema();
    var filesByPartition = new HashMap<String, List<DataFile>>();
    var tasks = plan(table, Expressions.alwaysTrue());
    for (var task : tasks) filesByPartition.computeIfAbsent(task.file().partition().toString(), key -> new ArrayList<>()).add(task.file());
    for (var files : filesByPartition.values()) {
      var output = table.io().newOutputFile(table.locationProvider().newDataLocation(UUID.randomUUID() + ".parquet"));
      var writer = Parquet.writeData(output).forTable(table).withPartition(files.get(0).partition())
          .createWriterFunc(GenericParquetWriter::create).<Record>build();
      try (writer) {
        for (var file : files) {
          var read = Parquet.read(table.io().newInputFile(file)).project(schema)
              .createReaderFunc(type -> GenericParquetReaders.buildReader(schema, type));
          try (var records = read.<Record>build()) {
            records.forEach(writer::write);
          }
          rewrite.deleteFile(file);
        }
      }
      rewrite.addFile(writer.toDataFile());
    }
    rewrite.commit();
    return tasks.size();
  }
}
