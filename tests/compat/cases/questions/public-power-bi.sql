-- Power BI (Connector/NET) reads collations by number, keys, and folds steps into nested queries
-- source: apache/doris-website#1420, apache/doris#3334, StarRocks/starrocks#34355, apache/doris#10085
SHOW COLLATION WHERE id IN (8, 33, 45, 46, 63, 224, 255);
SELECT catalog_name, schema_name, default_character_set_name, default_collation_name FROM information_schema.schemata WHERE schema_name = 'q_public_power_bi';
SHOW FULL TABLES FROM `q_public_power_bi`;
SHOW FULL COLUMNS FROM `q_public_power_bi`.`book`;
select `_`.`Year`, `_`.`name`, sum(`_`.`amount`) as `C1`, count(*) as `C2` from
  (select year(`$Outer`.`sold`) as `Year`, `$Outer`.`amount`, `$Inner`.`name` from
     (select `_`.`id`, `_`.`author`, `_`.`sold`, `_`.`price` as `amount` from `q_public_power_bi`.`book` as `_` where `_`.`price` is not null) as `$Outer`
     left outer join `q_public_power_bi`.`author` as `$Inner` on (`$Outer`.`author` = `$Inner`.`id`)) as `_`
  group by `_`.`Year`, `_`.`name` having sum(`_`.`amount`) > 1 order by `_`.`Year` desc, `_`.`name` limit 1000001;
