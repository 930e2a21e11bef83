-- What Laravel, Django, Hibernate Spatial and maps ask of points and areas

CREATE TABLE shops (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(50), location POINT NOT NULL SRID 4326, area POLYGON, SPATIAL INDEX (location));
INSERT INTO shops (name, location, area) VALUES ('one', ST_GeomFromText('POINT(13.4 52.5)', 4326, 'axis-order=long-lat'), NULL), ('two', ST_SRID(POINT(2.35, 48.86), 4326), ST_GeomFromText('POLYGON((0 0,4 0,4 4,0 4,0 0))'));
SELECT id, name, ST_X(location), ST_Y(location), ST_Longitude(location), ST_Latitude(location) FROM shops;
SELECT id, location, area FROM shops;
SELECT id, ST_AsGeoJSON(location), ST_AsText(area), ST_AsWKB(location, 'axis-order=long-lat') FROM shops;
SELECT id, ROUND(ST_Distance_Sphere(location, ST_SRID(POINT(13, 52), 4326))) AS distance FROM shops HAVING distance < 100000 ORDER BY distance;
SELECT id FROM shops WHERE ST_Contains(ST_GeomFromText('POLYGON((50 10, 50 20, 60 20, 60 10, 50 10))', 4326), location);
SELECT id FROM shops WHERE MBRContains(ST_SRID(ST_MakeEnvelope(POINT(10, 50), POINT(20, 60)), 4326), location);
SELECT id FROM shops WHERE ST_Intersects(area, ST_GeomFromText('LINESTRING(-1 1, 5 1)')) AND NOT ST_Within(area, ST_Buffer(POINT(0, 0), 1));
SELECT column_name, data_type, column_type, srs_id FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'shops' ORDER BY ordinal_position;
SELECT srs_id, organization FROM information_schema.st_spatial_reference_systems WHERE srs_id IN (4326, 3857) ORDER BY 1;
SHOW CREATE TABLE shops;
SHOW INDEX FROM shops WHERE Key_name = 'location';
UPDATE shops SET location = ST_GeomFromWKB(ST_AsWKB(location), 4326), area = ST_GeomFromGeoJSON('{"type": "Polygon", "coordinates": [[[0, 0], [2, 0], [2, 2], [0, 0]]]}', 1, 0) WHERE id = 1;
SELECT ST_Area(area), ST_AsText(ST_Centroid(ST_Envelope(area))) FROM shops ORDER BY id;
DROP TABLE shops;
